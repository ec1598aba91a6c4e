//! An HTTP/1.1 server on loopback that responds to chosen requests and forwards the others.

use std::{
    io::{self, BufRead as _, BufReader, Read as _, Write as _},
    net::{TcpListener, TcpStream},
    sync::Arc,
    thread,
};

pub(crate) struct Request {
    /// Method and path, without the query.
    pub(crate) line: String,
    pub(crate) body: String,
}

pub(crate) enum Action {
    Respond(u16, String),
    /// Forwards the request to this address.
    Forward(String),
    /// Forwards the request, discards the server's response, and responds with this status.
    ForwardAndFail(String, u16),
}

/// Returns the URL. The server ends with the test process.
pub(crate) fn serve(handler: impl Fn(&Request) -> Action + Send + Sync + 'static) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let handler = Arc::new(handler);
    thread::spawn(move || {
        for stream in listener.incoming().map_while(Result::ok) {
            let handler = Arc::clone(&handler);
            thread::spawn(move || exchange(&stream, &*handler));
        }
    });
    url
}

fn exchange(mut client: &TcpStream, handler: &dyn Fn(&Request) -> Action) -> io::Result<()> {
    let mut reader = BufReader::new(client);
    let mut head = String::new();
    while reader.read_line(&mut head)? > 2 {}
    if head.is_empty() {
        // The client only checked that the port is open.
        return Ok(());
    }
    let length = head.lines().find_map(|line| {
        line.to_lowercase()
            .strip_prefix("content-length: ")?
            .parse()
            .ok()
    });
    let mut body = String::new();
    reader.take(length.unwrap_or(0)).read_to_string(&mut body)?;
    let parts: Vec<&str> = head.split([' ', '?']).take(2).collect();
    let request = Request {
        line: parts.join(" "),
        body,
    };
    let forward = |address: &str| {
        let mut server = TcpStream::connect(address)?;
        write!(
            server,
            "{}\r\nConnection: close\r\n\r\n{}",
            head.trim_end(),
            request.body
        )?;
        io::Result::Ok(server)
    };
    let (status, body) = match handler(&request) {
        Action::Respond(status, body) => (status, body),
        Action::Forward(address) => {
            return io::copy(&mut forward(&address)?, &mut client).map(drop);
        }
        Action::ForwardAndFail(address, status) => {
            io::copy(&mut forward(&address)?, &mut io::sink())?;
            (
                status,
                r#"{"message": "etcdserver: request timed out"}"#.to_owned(),
            )
        }
    };
    write!(
        client,
        "HTTP/1.1 {status} Mock\r\nConnection: close\r\nContent-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    )
}
