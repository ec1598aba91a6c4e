//! A real Pushgateway for tests.

use std::{
    io::{self, Read as _, Write as _},
    net::TcpStream,
    process::Command,
};

use crate::{ChildProcess, Port, require_programs};

/// A real Pushgateway on the loopback interface, which is killed on drop.
#[derive(Debug)]
pub struct Pushgateway {
    address: String,
    _process: ChildProcess,
    _port: Port,
}

impl Pushgateway {
    /// Starts a Pushgateway and waits until it is ready.
    pub fn start() -> io::Result<Self> {
        const PROGRAM: &str = "prometheus-pushgateway";
        require_programs(&[PROGRAM]);
        let port = Port::reserve()?;
        let address = format!("127.0.0.1:{}", port.number());
        let mut command = Command::new(PROGRAM);
        command.arg(format!("--web.listen-address={address}"));
        let mut process = ChildProcess::start(command);
        process.wait_until("the Pushgateway is ready", || {
            match send_request(&address, "GET", "/-/ready", &[], b"") {
                Ok((200, _)) => Ok(()),
                other => Err(format!("{other:?}")),
            }
        });
        Ok(Self {
            address,
            _process: process,
            _port: port,
        })
    }

    /// Host and port.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// The `--output` value that pushes to this Pushgateway.
    pub fn output_arg(&self) -> String {
        format!("pushgateway=http://{}", self.address)
    }

    /// Sends a request and returns the response status and body.
    pub fn request(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: &[u8],
    ) -> io::Result<(u16, String)> {
        send_request(&self.address, method, path, headers, body)
    }

    /// Sends a GET request and returns the response body, or an empty string if the request fails.
    pub fn get(&self, path: &str) -> String {
        self.request("GET", path, &[], b"")
            .map_or_else(|_| String::new(), |(_, body)| body)
    }
}

fn send_request(
    address: &str,
    method: &str,
    path: &str,
    headers: &[(&str, &str)],
    body: &[u8],
) -> io::Result<(u16, String)> {
    let mut stream = TcpStream::connect(address)?;
    // Use HTTP/1.0 to avoid a chunked response.
    let mut head = format!(
        "{method} {path} HTTP/1.0\r\nhost: {address}\r\ncontent-length: {}\r\n",
        body.len()
    );
    for (name, value) in headers {
        head.push_str(&format!("{name}: {value}\r\n"));
    }
    stream.write_all(format!("{head}\r\n").as_bytes())?;
    stream.write_all(body)?;
    let mut response = String::new();
    stream.read_to_string(&mut response)?;
    response
        .split_once("\r\n\r\n")
        .and_then(|(head, body)| {
            let status = head.split(' ').nth(1)?.parse().ok()?;
            Some((status, body.to_owned()))
        })
        .ok_or_else(|| io::Error::other(format!("incomplete HTTP response: {response}")))
}
