//! Opens tunnels through HTTP and SOCKS5 proxies.
//!
//! hyper-util's tunnels are not used: their errors omit the proxy's status (403, 407, 502), they accept only status
//! 200, and they do not let a SOCKS5 proxy choose between password authentication and no authentication.

use std::{io, net::IpAddr};

use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};

use super::keepalive;
use crate::plan::{Proxy, ProxyKind};

/// Maximum size of the headers in a proxy's response to `CONNECT`.
const MAX_ANSWER_BYTES: usize = 16 * 1024;

impl Proxy {
    /// Connects to the proxy and requests a tunnel to a server. `host` may be a name that only the proxy can resolve.
    pub async fn dial(&self, host: &str, port: u16) -> io::Result<TcpStream> {
        let stream = TcpStream::connect((self.host.as_str(), self.port)).await?;
        stream.set_nodelay(true)?;
        keepalive::enable(&stream);
        self.tunnel(stream, host, port).await
    }

    /// Requests a tunnel on an open connection to the proxy.
    pub async fn tunnel(
        &self,
        mut stream: TcpStream,
        host: &str,
        port: u16,
    ) -> io::Result<TcpStream> {
        match &self.kind {
            ProxyKind::Http { authorization } => {
                let authorization = authorization.as_ref().map(|value| value.as_bytes());
                connect(&mut stream, (host, port), authorization).await?;
            }
            ProxyKind::Socks5 { credentials } => {
                socks5(&mut stream, (host, port), credentials.as_ref()).await?;
            }
        }
        Ok(stream)
    }
}

fn refused<T>(why: impl Into<String>) -> io::Result<T> {
    Err(io::Error::other(why.into()))
}

async fn connect(
    stream: &mut TcpStream,
    (host, port): (&str, u16),
    authorization: Option<&[u8]>,
) -> io::Result<()> {
    let to = match host.parse() {
        Ok(IpAddr::V6(address)) => format!("[{address}]:{port}"),
        _ => format!("{host}:{port}"),
    };
    let mut request = format!("CONNECT {to} HTTP/1.1\r\nHost: {to}\r\n").into_bytes();
    if let Some(authorization) = authorization {
        request.extend_from_slice(b"Proxy-Authorization: ");
        request.extend_from_slice(authorization);
        request.extend_from_slice(b"\r\n");
    }
    request.extend_from_slice(b"\r\n");
    stream.write_all(&request).await?;
    let mut answer = Vec::new();
    // Read byte by byte, because the bytes after the headers belong to the TLS layer.
    while !answer.ends_with(b"\r\n\r\n") {
        if answer.len() >= MAX_ANSWER_BYTES {
            return refused("the proxy's response headers are too large");
        }
        answer.push(stream.read_u8().await?);
    }
    let line = answer
        .split(|&byte| byte == b'\r')
        .next()
        .unwrap_or_default();
    let line = String::from_utf8_lossy(line);
    let mut words = line.split(' ');
    let is_http = words.next().is_some_and(|word| word.starts_with("HTTP/1."));
    let is_good = |code: &str| code.len() == 3 && code.starts_with('2');
    if is_http && words.next().is_some_and(is_good) {
        Ok(())
    } else {
        refused(format!("the proxy responded with {line:?}"))
    }
}

const VERSION: u8 = 5;
const WITHOUT_CREDENTIALS: u8 = 0;
const BY_PASSWORD: u8 = 2;

/// Requests a tunnel from a SOCKS5 proxy (RFC 1928). The proxy resolves the host name, which may be known only there.
async fn socks5(
    stream: &mut TcpStream,
    (host, port): (&str, u16),
    credentials: Option<&(String, String)>,
) -> io::Result<()> {
    let refused = |why: &str| refused(format!("the proxy {why}"));
    let methods: &[u8] = if credentials.is_some() {
        &[WITHOUT_CREDENTIALS, BY_PASSWORD]
    } else {
        &[WITHOUT_CREDENTIALS]
    };
    let mut hello = vec![VERSION];
    push_counted(&mut hello, methods)?;
    stream.write_all(&hello).await?;
    let mut chosen = [0; 2];
    stream.read_exact(&mut chosen).await?;
    match (chosen, credentials) {
        ([VERSION, WITHOUT_CREDENTIALS], _) => {}
        ([VERSION, BY_PASSWORD], Some((user, password))) => {
            let mut proof = vec![1];
            push_counted(&mut proof, user.as_bytes())?;
            push_counted(&mut proof, password.as_bytes())?;
            stream.write_all(&proof).await?;
            let mut answer = [0; 2];
            stream.read_exact(&mut answer).await?;
            if answer[1] != 0 {
                return refused("rejected the user name and password");
            }
        }
        ([VERSION, _], _) => {
            return refused("requires credentials that the proxy URL does not provide");
        }
        _ => return refused("does not support SOCKS5"),
    }
    let mut request = vec![VERSION, 1, 0];
    match host.parse::<IpAddr>() {
        Ok(IpAddr::V4(address)) => {
            request.push(1);
            request.extend_from_slice(&address.octets());
        }
        Ok(IpAddr::V6(address)) => {
            request.push(4);
            request.extend_from_slice(&address.octets());
        }
        Err(_) => {
            request.push(3);
            push_counted(&mut request, host.as_bytes())?;
        }
    }
    request.extend_from_slice(&port.to_be_bytes());
    stream.write_all(&request).await?;
    let mut head = [0; 4];
    stream.read_exact(&mut head).await?;
    let why = match head[1] {
        0 => "",
        2 => "does not allow connections to this server",
        3 | 4 => "cannot reach the server",
        5 => "reported that the server refused the connection",
        _ => "failed to connect to the server",
    };
    if !why.is_empty() {
        return refused(why);
    }
    // Skip the proxy's bound address; the server's bytes follow it.
    let length = match head[3] {
        1 => 4,
        4 => 16,
        _ => usize::from(stream.read_u8().await?),
    };
    let mut rest = vec![0; length + 2];
    stream.read_exact(&mut rest).await?;
    Ok(())
}

/// Appends the length as one byte, then the bytes.
fn push_counted(message: &mut Vec<u8>, bytes: &[u8]) -> io::Result<()> {
    let length = u8::try_from(bytes.len()).map_err(|_| {
        io::Error::new(
            io::ErrorKind::InvalidInput,
            "SOCKS5 host names, user names and passwords are limited to 255 bytes",
        )
    })?;
    message.push(length);
    message.extend_from_slice(bytes);
    Ok(())
}

#[cfg(test)]
mod tests;
