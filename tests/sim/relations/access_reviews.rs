//! The simulator has no RBAC. This proxy allows and records access reviews, and can confine a tenant to one namespace.

use std::{
    collections::BTreeSet,
    io::{self, BufRead, BufReader, Read, Write as _},
    net::TcpStream,
    path::Path,
    sync::{Arc, Mutex},
    time::Duration,
};

use kperf_control_plane::Client;
use kperf_tests::fault_injection::tcp_server::TcpServer;
use serde_json::{Value, json};

pub(crate) struct ReviewProxy {
    server: TcpServer,
    reviews: Arc<Mutex<Vec<Value>>>,
    request_lines: Arc<Mutex<Vec<String>>>,
}

impl ReviewProxy {
    /// With `tenant`, the proxy denies the searches by label outside that namespace.
    pub(crate) fn start(kubeconfig: &Path, tenant: Option<&'static str>) -> Self {
        let client = Client::from_kubeconfig(kubeconfig).unwrap();
        let reviews = Arc::new(Mutex::new(Vec::new()));
        let request_lines = Arc::new(Mutex::new(Vec::new()));
        let (shared, lines) = (Arc::clone(&reviews), Arc::clone(&request_lines));
        let server =
            TcpServer::start(move |stream, _| serve(&stream, &client, &shared, &lines, tenant))
                .unwrap();
        Self {
            server,
            reviews,
            request_lines,
        }
    }

    pub(crate) fn url(&self) -> String {
        format!("http://127.0.0.1:{}", self.server.port())
    }

    pub(crate) fn count_requests(&self, prefix: &str) -> usize {
        let lines = self.request_lines.lock().unwrap();
        lines.iter().filter(|line| line.starts_with(prefix)).count()
    }

    /// Returns the permission of each review, such as `patch pods/status` or `list jobs.batch`.
    pub(super) fn reviewed_permissions(&self) -> BTreeSet<String> {
        let reviews = self.reviews.lock().unwrap();
        let describe = |review: &Value| {
            let attributes = &review["spec"]["resourceAttributes"];
            let text = |key: &str| attributes[key].as_str().unwrap_or_default();
            let resource = format!("{}/{}", text("resource"), text("subresource"));
            describe_permission(text("verb"), resource.trim_end_matches('/'), text("group"))
        };
        reviews.iter().map(describe).collect()
    }

    /// Whether a review has covered the verb on the resource.
    pub(super) fn has_reviewed(&self, verb: &str, resource: &str) -> bool {
        self.reviews.lock().unwrap().iter().any(|review| {
            let attributes = &review["spec"]["resourceAttributes"];
            let covers =
                |key: &str, value: &str| attributes[key] == value || attributes[key] == "*";
            covers("verb", verb) && covers("resource", resource)
        })
    }
}

pub(super) fn describe_permission(verb: &str, resource: &str, group: &str) -> String {
    format!("{verb} {resource}.{group}")
        .trim_end_matches('.')
        .to_owned()
}

fn serve(
    mut stream: &TcpStream,
    client: &Client,
    reviews: &Mutex<Vec<Value>>,
    request_lines: &Mutex<Vec<String>>,
    tenant: Option<&str>,
) -> io::Result<()> {
    let mut reader = BufReader::new(stream);
    let head: Vec<String> = (&mut reader)
        .lines()
        .map_while(Result::ok)
        .take_while(|line| !line.is_empty())
        .collect();
    let request_line = head.first().map_or("", String::as_str);
    request_lines.lock().unwrap().push(request_line.to_owned());
    let [method, path, _] = request_line.split(' ').collect::<Vec<_>>()[..] else {
        return Ok(());
    };
    let headers: Vec<(&str, &str)> = head
        .iter()
        .filter_map(|line| line.split_once(": "))
        .filter(|(name, _)| {
            ["accept", "content-type", "content-length", "user-agent"].contains(name)
        })
        .collect();
    let length = headers.iter().find(|(name, _)| *name == "content-length");
    let mut body = vec![0; length.map_or(0, |(_, length)| length.parse().unwrap())];
    reader.read_exact(&mut body)?;

    let is_outside = tenant.is_some_and(|name| !path.contains(&format!("/namespaces/{name}/")));
    let (status, mut body): (u16, Box<dyn Read>) = if path.contains("/selfsubjectaccessreviews") {
        let mut review: Value = serde_json::from_slice(&body)?;
        review["status"] = json!({"allowed": true});
        reviews.lock().unwrap().push(review.clone());
        (201, Box::new(io::Cursor::new(review.to_string())))
    } else if is_outside && path.contains("labelSelector") {
        let status = json!({"apiVersion": "v1", "kind": "Status", "status": "Failure", "reason": "Forbidden", "code": 403});
        (403, Box::new(io::Cursor::new(status.to_string())))
    } else {
        let body = (!body.is_empty()).then_some(body.as_slice());
        let response = client
            .open(method, path, &headers, body, Duration::from_secs(60))
            .map_err(io::Error::other)?;
        (response.status, response.body)
    };
    // The end of the connection delimits the body, which may be a watch.
    write!(
        stream,
        "HTTP/1.1 {status} \r\ncontent-type: application/json\r\nconnection: close\r\n\r\n"
    )?;
    io::copy(&mut body, &mut stream).map(drop)
}
