//! A fault-injecting proxy in front of the simulator. It can forbid or drop a request, or delay its response.

use std::{net::SocketAddr, sync::Arc};

use kperf_cluster::{TargetSource, api::Cluster, resolve};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    sync::{mpsc, oneshot},
};

pub(crate) enum ProxyAction {
    Forward,
    Forbid,
    /// Like [`Self::Forbid`], with a custom message.
    ForbidWith(&'static str),
    /// Responds with 429, and this many seconds in `Retry-After`.
    Throttle(u32),
    /// Responds to an access review, which the simulator does not serve.
    Review {
        is_allowed: bool,
    },
    /// Responds with 200 and this body.
    Respond(serde_json::Value),
    /// Responds to a watch with this event, and ends the watch.
    WatchEvent(serde_json::Value),
    /// Closes the connection without forwarding the request.
    DropConnection,
    /// Forwards the request, and holds the response until the receiver of the channel releases it.
    HoldResponse(mpsc::UnboundedSender<oneshot::Sender<()>>),
}

/// Returns a client whose requests go through the proxy. `rule` receives each request's method and path, such as
/// `GET /api/v1/pods?limit=5`.
pub(crate) async fn proxied_cluster(
    server: SocketAddr,
    kubeconfig: &str,
    rule: impl Fn(&str) -> ProxyAction + Send + Sync + 'static,
) -> Cluster {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let proxy_address = listener.local_addr().unwrap();
    let rule = Arc::new(rule);
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            let rule = Arc::clone(&rule);
            // A client that disconnects does not fail the test.
            tokio::spawn(async move { serve(client, server, &*rule).await.ok() });
        }
    });
    let kubeconfig = kubeconfig.replace(&server.to_string(), &proxy_address.to_string());
    let source = TargetSource::from_kubeconfig_text(&kubeconfig).unwrap();
    Cluster::new(&resolve(&source).await.unwrap().target).unwrap()
}

/// Serves one request, then closes the connection.
async fn serve(
    mut client: TcpStream,
    server: SocketAddr,
    rule: &(impl Fn(&str) -> ProxyAction + Send + Sync),
) -> std::io::Result<()> {
    let mut request = Vec::new();
    let head_end = loop {
        if client.read_buf(&mut request).await? == 0 {
            return Ok(());
        }
        if let Some(position) = request.windows(4).position(|end| end == b"\r\n\r\n") {
            break position;
        }
    };
    let head = String::from_utf8_lossy(&request[..head_end]).into_owned();
    let length: usize = head
        .lines()
        .filter_map(|line| line.split_once(':'))
        .find(|(key, _)| key.eq_ignore_ascii_case("content-length"))
        .map_or(0, |(_, value)| value.trim().parse().unwrap());
    while request.len() < head_end + 4 + length {
        client.read_buf(&mut request).await?;
    }
    let line = head.lines().next().unwrap_or_default();
    let method_and_path = line.strip_suffix(" HTTP/1.1").unwrap_or(line);
    let hold = match rule(method_and_path) {
        ProxyAction::Forbid => return forbid(&mut client, "forbidden by the test proxy").await,
        ProxyAction::ForbidWith(message) => return forbid(&mut client, message).await,
        ProxyAction::Throttle(seconds) => {
            let head = format!("429 Too Many Requests\r\nretry-after: {seconds}");
            return respond(&mut client, &head, r#"{"kind":"Status","code":429}"#).await;
        }
        ProxyAction::Review { is_allowed } => {
            let review = format!(
                r#"{{"kind":"SelfSubjectAccessReview","status":{{"allowed":{is_allowed}}}}}"#
            );
            return respond(&mut client, "201 Created", &review).await;
        }
        ProxyAction::Respond(body) => {
            return respond(&mut client, "200 OK", &body.to_string()).await;
        }
        ProxyAction::WatchEvent(event) => {
            return respond(&mut client, "200 OK", &format!("{event}\n")).await;
        }
        ProxyAction::DropConnection => return Ok(()),
        ProxyAction::Forward => None,
        ProxyAction::HoldResponse(hold) => Some(hold),
    };
    let mut upstream = TcpStream::connect(server).await?;
    upstream.write_all(&request[..head_end]).await?;
    upstream.write_all(b"\r\nconnection: close").await?;
    upstream.write_all(&request[head_end..]).await?;
    let mut response = Vec::new();
    upstream.read_to_end(&mut response).await?;
    if let Some(hold) = hold {
        let (release, released) = oneshot::channel();
        if hold.send(release).is_ok() {
            released.await.ok();
        }
    }
    client.write_all(&response).await
}

async fn forbid(client: &mut TcpStream, message: &str) -> std::io::Result<()> {
    let body =
        format!(r#"{{"kind":"Status","reason":"Forbidden","message":"{message}","code":403}}"#);
    respond(client, "403 Forbidden", &body).await
}

/// `head` is the status, optionally followed by headers.
async fn respond(client: &mut TcpStream, head: &str, body: &str) -> std::io::Result<()> {
    let response = format!(
        "HTTP/1.1 {head}\r\ncontent-type: application/json\r\ncontent-length: {}\r\nconnection: close\r\n\r\n{body}",
        body.len()
    );
    client.write_all(response.as_bytes()).await
}
