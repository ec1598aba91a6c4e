//! Opens tunnels through HTTP and SOCKS5 proxies.
//!
//! hyper-util's tunnels are not used: their errors omit the proxy's status (403, 407, 502), they accept only status
//! 200, and they do not let a SOCKS5 proxy choose between password authentication and no authentication.

use std::{io, net::IpAddr};

use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};

use super::tcp_keepalive;
use crate::config::{Proxy, ProxyKind};

/// Maximum size of the headers in a proxy's response to `CONNECT`.
const MAX_RESPONSE_BYTES: usize = 16 * 1024;

impl Proxy {
    /// Connects to the proxy and requests a tunnel to a server. `host` may be a name that only the proxy can resolve.
    pub async fn dial(&self, host: &str, port: u16) -> io::Result<TcpStream> {
        let stream = TcpStream::connect((self.host.as_str(), self.port)).await?;
        stream.set_nodelay(true)?;
        tcp_keepalive::enable(&stream);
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
                http_connect(&mut stream, (host, port), authorization).await?;
            }
            ProxyKind::Socks5 { credentials } => {
                socks5(&mut stream, (host, port), credentials.as_ref()).await?;
            }
        }
        Ok(stream)
    }
}

fn proxy_error<T>(message: impl Into<String>) -> io::Result<T> {
    Err(io::Error::other(message.into()))
}

async fn http_connect(
    stream: &mut TcpStream,
    (host, port): (&str, u16),
    authorization: Option<&[u8]>,
) -> io::Result<()> {
    let target = match host.parse() {
        Ok(IpAddr::V6(address)) => format!("[{address}]:{port}"),
        _ => format!("{host}:{port}"),
    };
    let mut request = format!("CONNECT {target} HTTP/1.1\r\nHost: {target}\r\n").into_bytes();
    if let Some(authorization) = authorization {
        request.extend_from_slice(b"Proxy-Authorization: ");
        request.extend_from_slice(authorization);
        request.extend_from_slice(b"\r\n");
    }
    request.extend_from_slice(b"\r\n");
    stream.write_all(&request).await?;
    let mut response = Vec::new();
    // Read byte by byte, because the bytes after the headers belong to the TLS layer.
    while !response.ends_with(b"\r\n\r\n") {
        if response.len() >= MAX_RESPONSE_BYTES {
            return proxy_error("the proxy's response headers are too large");
        }
        response.push(stream.read_u8().await?);
    }
    let line = response
        .split(|&byte| byte == b'\r')
        .next()
        .unwrap_or_default();
    let line = String::from_utf8_lossy(line);
    let mut words = line.split(' ');
    let is_http = words.next().is_some_and(|word| word.starts_with("HTTP/1."));
    let is_success = |code: &str| code.len() == 3 && code.starts_with('2');
    if is_http && words.next().is_some_and(is_success) {
        Ok(())
    } else {
        proxy_error(format!("the proxy responded with {line:?}"))
    }
}

const VERSION: u8 = 5;
const METHOD_NO_AUTH: u8 = 0;
const METHOD_PASSWORD: u8 = 2;
/// The version of the password exchange (RFC 1929).
const PASSWORD_VERSION: u8 = 1;
const COMMAND_CONNECT: u8 = 1;
const RESERVED: u8 = 0;
const ADDRESS_IPV4: u8 = 1;
const ADDRESS_DOMAIN: u8 = 3;
const ADDRESS_IPV6: u8 = 4;

/// Requests a tunnel from a SOCKS5 proxy (RFC 1928). The proxy resolves the host name, which may be known only there.
async fn socks5(
    stream: &mut TcpStream,
    (host, port): (&str, u16),
    credentials: Option<&(String, String)>,
) -> io::Result<()> {
    let fail = |reason: &str| proxy_error(format!("the proxy {reason}"));
    let methods: &[u8] = if credentials.is_some() {
        &[METHOD_NO_AUTH, METHOD_PASSWORD]
    } else {
        &[METHOD_NO_AUTH]
    };
    let mut greeting = vec![VERSION];
    push_length_prefixed(&mut greeting, methods)?;
    stream.write_all(&greeting).await?;
    let mut chosen = [0; 2];
    stream.read_exact(&mut chosen).await?;
    match (chosen, credentials) {
        ([VERSION, METHOD_NO_AUTH], _) => {}
        ([VERSION, METHOD_PASSWORD], Some((user, password))) => {
            let mut auth_request = vec![PASSWORD_VERSION];
            push_length_prefixed(&mut auth_request, user.as_bytes())?;
            push_length_prefixed(&mut auth_request, password.as_bytes())?;
            stream.write_all(&auth_request).await?;
            let mut reply = [0; 2];
            stream.read_exact(&mut reply).await?;
            let [_version, status] = reply;
            if status != 0 {
                return fail("rejected the user name and password");
            }
        }
        ([VERSION, _], _) => {
            return fail("requires credentials that the proxy URL does not provide");
        }
        _ => return fail("does not support SOCKS5"),
    }
    let mut request = vec![VERSION, COMMAND_CONNECT, RESERVED];
    match host.parse::<IpAddr>() {
        Ok(IpAddr::V4(address)) => {
            request.push(ADDRESS_IPV4);
            request.extend_from_slice(&address.octets());
        }
        Ok(IpAddr::V6(address)) => {
            request.push(ADDRESS_IPV6);
            request.extend_from_slice(&address.octets());
        }
        Err(_) => {
            request.push(ADDRESS_DOMAIN);
            push_length_prefixed(&mut request, host.as_bytes())?;
        }
    }
    request.extend_from_slice(&port.to_be_bytes());
    stream.write_all(&request).await?;
    let mut head = [0; 4];
    stream.read_exact(&mut head).await?;
    let [_version, reply_code, _reserved, address_type] = head;
    let reason = match reply_code {
        0 => "",
        2 => "does not allow connections to this server",
        3 | 4 => "cannot reach the server",
        5 => "reported that the server refused the connection",
        _ => "failed to connect to the server",
    };
    if !reason.is_empty() {
        return fail(reason);
    }
    // Skip the proxy's bound address and its two-byte port; the server's bytes follow them.
    let length = match address_type {
        ADDRESS_IPV4 => 4,
        ADDRESS_IPV6 => 16,
        _ => usize::from(stream.read_u8().await?),
    };
    let mut rest = vec![0; length + 2];
    stream.read_exact(&mut rest).await?;
    Ok(())
}

/// Appends the length as one byte, then the bytes.
fn push_length_prefixed(message: &mut Vec<u8>, bytes: &[u8]) -> io::Result<()> {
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
