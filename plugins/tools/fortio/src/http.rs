//! Load test of an HTTP echo server.

use net_tool::{Host, Metric, Output, ParamError, Plan, Tool, ToolError, names::metric};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::load_params::{MAX_PAYLOAD_BYTES, params};
use crate::{Protocol, parse};

params! {
    /// HTTP load test with fortio against an echo server. Measures throughput (req/s) and latency.
    HttpParams, port: 8_080,
    /// Path and query of the requests. fortio's server supports, for example, `/echo?status=503:20` and
    /// `/echo?delay=5ms:50`.
    #[schemars(regex(pattern = "^/[!-~]{0,1023}$"))]
    path: String = "/echo".to_owned(),
    /// Reuse connections (HTTP keep-alive).
    keep_alive: bool = true,
    /// Use HTTP/2 instead of HTTP/1.1.
    http2: bool = false,
}

/// The largest response size that a path requests from fortio's server, as in `/echo?size=1024:10,524288:5`.
fn max_response_bytes(path: &str) -> u32 {
    path.split(['?', '&'])
        .filter_map(|pair| pair.strip_prefix("size="))
        .flat_map(|sizes| sizes.split(|c: char| !c.is_ascii_digit()))
        .filter(|size| !size.is_empty())
        .map(|size| size.parse().unwrap_or(u32::MAX))
        .max()
        .unwrap_or(0)
}

/// Default buffer size of fortio's HTTP client, which mistakes the remainder of a larger response for the start of the
/// next response.
const DEFAULT_BUFFER_KIB: u32 = 128;
/// Allowance for response headers and chunk lengths.
const HEADERS_KIB: u32 = 16;

/// fortio against its own HTTP echo server.
#[derive(Clone, Copy, Debug)]
pub struct FortioHttp;

impl Tool for FortioHttp {
    type Params = HttpParams;

    const NAME: &'static str = "fortio_http";
    const MAIN_METRIC: &'static str = metric::REQUESTS_PER_SECOND.as_str();

    fn plan(params: &HttpParams, server: &Host) -> Result<Plan, ParamError> {
        let path = &params.path;
        let printable = path.bytes().all(|byte| byte.is_ascii_graphic());
        if !path.starts_with('/') || !printable || path.len() > 1_024 {
            let rule = if !path.starts_with('/') {
                "start with /, as in `/echo?size=1024`"
            } else if !printable {
                "contain only printable ASCII characters and no spaces"
            } else {
                "be at most 1024 bytes long"
            };
            let message = format!("path is `{path}`; the URL path must {rule}");
            return Err(ParamError::new("path", message));
        }
        let load = params.load(max_response_bytes(path));
        if load.response_bytes > MAX_PAYLOAD_BYTES {
            let message = format!(
                "the response size requested in `path` exceeds the limit of {MAX_PAYLOAD_BYTES} bytes (256 MiB)"
            );
            return Err(ParamError::new("path", message));
        }
        let mut extra = Vec::new();
        let buffer_kib = load.largest_payload_bytes().div_ceil(1024) + HEADERS_KIB;
        if buffer_kib > DEFAULT_BUFFER_KIB {
            extra.extend(["-httpbufferkb".to_owned(), buffer_kib.to_string()]);
        }
        if !params.keep_alive {
            extra.push("-keepalive=false".to_owned());
        }
        if params.http2 {
            extra.push("-h2".to_owned());
        }
        let url = format!("http://{}{path}", server.with_port(params.port));
        load.plan(["-http-port", "-tcp-port"], &extra, url)
    }

    fn parse(output: &Output) -> Result<Vec<Metric>, ToolError> {
        parse(output, Protocol::Http)
    }
}
