//! Adds the `proxy` subresource of Services and pods to an API server, because the simulator lacks it.

use std::{
    io::{self, BufRead as _, BufReader, Read as _, Write as _},
    net::{Ipv4Addr, TcpStream},
    path::Path,
    time::Duration,
};

use kperf_control_plane::Client;
use serde_json::json;

use crate::fault_injection::tcp_server::TcpServer;

const TIMEOUT: Duration = Duration::from_secs(300);

/// A plain HTTP server on loopback that serves one request per connection.
#[derive(Debug)]
pub struct ServiceProxy(TcpServer);

impl ServiceProxy {
    /// Forwards the requests for `proxy_path` to `backend_port`, and all others to the server of `kubeconfig`.
    #[must_use]
    pub fn start(kubeconfig: &Path, proxy_path: &'static str, backend_port: u16) -> Self {
        let client = Client::from_kubeconfig(kubeconfig).unwrap();
        let serve = move |stream: TcpStream, _| forward(&stream, &client, proxy_path, backend_port);
        Self(TcpServer::start(serve).unwrap())
    }

    /// Returns the text of a kubeconfig for this server.
    #[must_use]
    pub fn kubeconfig(&self) -> String {
        let server = format!("http://127.0.0.1:{}", self.0.port());
        let kubeconfig = json!({
            "apiVersion": "v1", "kind": "Config", "current-context": "proxy",
            "clusters": [{"name": "proxy", "cluster": {"server": server}}],
            "users": [{"name": "proxy", "user": {}}],
            "contexts": [{"name": "proxy", "context": {"cluster": "proxy", "user": "proxy"}}],
        });
        kubeconfig.to_string()
    }
}

fn forward(
    mut stream: &TcpStream,
    client: &Client,
    proxy_path: &str,
    backend_port: u16,
) -> io::Result<()> {
    let mut reader = BufReader::new(stream);
    let lines = reader.by_ref().lines().map_while(Result::ok);
    let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
    let mut words = head.iter().flat_map(|line| line.split(' '));
    let (method, path) = words
        .next()
        .zip(words.next())
        .ok_or(io::ErrorKind::UnexpectedEof)?;
    if path.split('?').next() == Some(proxy_path) {
        let mut backend = TcpStream::connect((Ipv4Addr::LOCALHOST, backend_port))?;
        backend.write_all(b"GET /metrics HTTP/1.1\r\n\r\n")?;
        return io::copy(&mut backend, &mut stream).map(drop);
    }
    let header = |name: &'static str| {
        let mut headers = head.iter().filter_map(|line| line.split_once(": "));
        headers.find(|(key, _)| key.eq_ignore_ascii_case(name))
    };
    let mut body =
        vec![0; header("content-length").map_or(0, |(_, length)| length.parse().unwrap())];
    reader.read_exact(&mut body)?;
    let body = (!body.is_empty()).then_some(body.as_slice());
    let headers: Vec<_> = ["accept", "content-type"]
        .into_iter()
        .filter_map(header)
        .collect();
    let response = client.open(method, path, &headers, body, TIMEOUT);
    let mut response = response.map_err(io::Error::other)?;
    let status = response.status;
    write!(
        stream,
        "HTTP/1.1 {status} \r\nconnection: close\r\ncontent-type: application/json\r\n\r\n"
    )?;
    io::copy(&mut response.body, &mut stream).map(drop)
}
