//! A client for the `query` and `query_range` endpoints of the Prometheus HTTP API.

use std::{
    path::Path,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use http::{HeaderValue, Method, Request, StatusCode, Uri, header};
use http_body_util::{BodyExt as _, Full, LengthLimitError, Limited};
use kperf_cluster::target::secrets;
use kperf_text::{
    file::{self, Kind},
    with_causes,
};
use rustls::RootCertStore;
use rustls_pki_types::{CertificateDer, pem::PemObject as _};
use serde_json::Value;
use thiserror::Error;

use super::Access;
use crate::https::{Https, Trust, connections, form_encoded};

/// Timeout of one query. Prometheus itself times out after two minutes.
const DEADLINE: Duration = Duration::from_secs(60);
const MAX_ANSWER_BYTES: usize = 64 << 20;
/// The name of the token or password in messages.
const SECRET: &str = "the Prometheus credentials";
/// Delay before a query is retried.
const PAUSE: Duration = Duration::from_millis(500);

#[derive(Clone, Debug, Error)]
pub enum ClientError {
    /// The URL, credentials or certificates are invalid.
    #[error("Prometheus: {0}")]
    Access(String),
    #[error("query {query}: cannot reach Prometheus at {url}: {reason}")]
    Unreachable {
        query: String,
        url: String,
        reason: String,
    },
    /// Prometheus responded with an error.
    #[error("query {query}: {reason}")]
    Refused {
        query: String,
        reason: String,
        /// Whether the query itself is invalid.
        is_bad: bool,
    },
}

impl ClientError {
    pub fn is_unreachable(&self) -> bool {
        matches!(self, Self::Unreachable { .. })
    }

    /// Returns whether the error is caused by the user's flags or queries file.
    pub fn is_usage(&self) -> bool {
        matches!(self, Self::Refused { is_bad: true, .. } | Self::Access(_))
    }
}

/// A time series. Each value has a Unix timestamp in seconds. NaN values are omitted.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Series {
    pub(super) labels: Vec<(String, String)>,
    pub(super) values: Vec<(f64, f64)>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Answer {
    pub(super) series: Vec<Series>,
    pub(super) warnings: Vec<String>,
}

#[derive(Debug)]
pub struct Client {
    http: Https,
    access: Access,
    /// Has no trailing slash.
    base: String,
}

impl Client {
    /// Validates the configuration. No connection is opened yet.
    pub fn new(access: &Access) -> Result<Self, ClientError> {
        let unusable = |reason: &str| ClientError::Access(format!("--prometheus: {reason}"));
        let uri: Uri = access
            .url
            .parse()
            .map_err(|_| unusable("invalid URL; expected a URL such as http://HOST:9090"))?;
        let is_https = match uri.scheme_str() {
            Some("https") => true,
            Some("http") => false,
            _ => return Err(unusable("expected an http:// or https:// URL")),
        };
        let authority = uri.authority().map_or("", |authority| authority.as_str());
        if authority.is_empty() {
            return Err(unusable("the URL has no host"));
        }
        if authority.contains('@') {
            return Err(unusable(
                "the URL contains a user name or password; use --prometheus-basic-auth-file instead",
            ));
        }
        if uri.query().is_some() {
            return Err(unusable(
                "the URL has a query string; specify only scheme, host, port and path",
            ));
        }
        let client = Self {
            http: connections(trust(access, is_https)?).map_err(ClientError::Access)?,
            base: access.url.trim_end_matches('/').to_owned(),
            access: access.clone(),
        };
        client.access.authorization()?;
        Ok(client)
    }

    pub(super) async fn instant(
        &self,
        name: &str,
        expression: &str,
        at: SystemTime,
    ) -> Result<Answer, ClientError> {
        let form = [("query", expression.to_owned()), ("time", unix(at))];
        self.ask(name, "/api/v1/query", &form).await
    }

    /// Returns the labels and the current value of each series.
    pub async fn now(
        &self,
        expression: &str,
    ) -> Result<Vec<(Vec<(String, String)>, f64)>, ClientError> {
        let answer = self
            .instant(expression, expression, SystemTime::now())
            .await?;
        let series = answer.series.into_iter();
        Ok(series
            .filter_map(|one| Some((one.labels, one.values.last()?.1)))
            .collect())
    }

    pub(super) async fn range(
        &self,
        name: &str,
        expression: &str,
        (start, end): (SystemTime, SystemTime),
        step: Duration,
    ) -> Result<Answer, ClientError> {
        let form = [
            ("query", expression.to_owned()),
            ("start", unix(start)),
            ("end", unix(end)),
            ("step", format!("{}", step.as_secs_f64())),
        ];
        self.ask(name, "/api/v1/query_range", &form).await
    }

    /// Retries once, unless the error is a usage error.
    async fn ask(
        &self,
        name: &str,
        path: &str,
        form: &[(&str, String)],
    ) -> Result<Answer, ClientError> {
        match self.ask_once(name, path, form).await {
            Err(error) if !error.is_usage() => {
                tracing::debug!("{error}; retrying");
                tokio::time::sleep(PAUSE).await;
                self.ask_once(name, path, form).await
            }
            answer => answer,
        }
    }

    /// Builds a request. The form is sent in the URL for GET, and in the body otherwise.
    fn request(
        &self,
        method: &Method,
        path: &str,
        form: &[(&str, String)],
    ) -> Result<Request<Full<Bytes>>, ClientError> {
        let mut url = format!("{}{path}", self.base);
        let mut body = form_encoded(form);
        if *method == Method::GET {
            url = format!("{url}?{}", std::mem::take(&mut body));
        }
        let mut request = Request::new(Full::new(Bytes::from(body)));
        *request.method_mut() = method.clone();
        *request.uri_mut() = url
            .parse()
            .map_err(|error: http::uri::InvalidUri| ClientError::Access(error.to_string()))?;
        let headers = request.headers_mut();
        headers.insert(
            header::CONTENT_TYPE,
            HeaderValue::from_static("application/x-www-form-urlencoded"),
        );
        headers.insert(
            header::USER_AGENT,
            HeaderValue::from_static(concat!("kperf-host/", env!("CARGO_PKG_VERSION"))),
        );
        if let Some(authorization) = self.access.authorization()? {
            headers.insert(header::AUTHORIZATION, authorization);
        }
        Ok(request)
    }

    async fn ask_once(
        &self,
        name: &str,
        path: &str,
        form: &[(&str, String)],
    ) -> Result<Answer, ClientError> {
        let unreachable = |reason: String| ClientError::Unreachable {
            query: name.to_owned(),
            url: self.base.clone(),
            reason,
        };
        let send = async |method| {
            let sent = self.http.request(self.request(&method, path, form)?);
            sent.await.map_err(|error| unreachable(with_causes(&error)))
        };
        let exchange = async {
            let mut response = send(Method::POST).await?;
            // Proxies may allow only GET. Prometheus' own client falls back in the same cases (`DoGetFallback`).
            if let StatusCode::FORBIDDEN
            | StatusCode::METHOD_NOT_ALLOWED
            | StatusCode::NOT_IMPLEMENTED = response.status()
            {
                response = send(Method::GET).await?;
            }
            let status = response.status();
            let body = Limited::new(response.into_body(), MAX_ANSWER_BYTES);
            let body = body.collect().await.map_err(|error| {
                unreachable(if error.is::<LengthLimitError>() {
                    format!("the response exceeds the limit of {MAX_ANSWER_BYTES} bytes; select fewer series or use a longer step")
                } else {
                    error.to_string()
                })
            })?;
            Ok::<_, ClientError>((status, body.to_bytes()))
        };
        let (status, body) = tokio::time::timeout(DEADLINE, exchange)
            .await
            .map_err(|_| unreachable(format!("timed out after {} s", DEADLINE.as_secs())))??;
        let refused = |reason: String, is_bad: bool| ClientError::Refused {
            query: name.to_owned(),
            reason,
            is_bad,
        };
        let answer: Value = serde_json::from_slice(&body).map_err(|_| {
            refused(
                match status {
                    StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => format!(
                        "Prometheus responded with {status}; check --prometheus-token-file or --prometheus-basic-auth-file"
                    ),
                    _ => format!("the response ({status}) is not JSON; check that {} is a Prometheus server", self.base),
                },
                false,
            )
        })?;
        if answer["status"] != "success" {
            let kind = answer["errorType"].as_str().unwrap_or("error");
            let error = answer["error"].as_str().unwrap_or("no reason given");
            let is_bad = kind == "bad_data" || status == StatusCode::BAD_REQUEST;
            return Err(refused(format!("{kind}: {error}"), is_bad));
        }
        read(&answer).map_err(|reason| refused(reason, true))
    }
}

impl Access {
    /// Returns the `authorization` header. Credentials are read for each query, so that a rotated token takes effect.
    pub fn authorization(&self) -> Result<Option<HeaderValue>, ClientError> {
        let read = |flag: &str, path: &Path| {
            secrets::note_file(SECRET, path);
            file::read(path, Kind::SECRET)
                .map(|text| text.trim().to_owned())
                .map_err(|error| ClientError::Access(format!("{flag} {error}")))
        };
        let (flag, value) = match (&self.token_file, &self.basic_auth_file) {
            (Some(path), _) => {
                let flag = "--prometheus-token-file";
                let token = read(flag, path)?;
                secrets::note(SECRET, &token);
                (flag, format!("Bearer {token}"))
            }
            (None, Some(path)) => {
                let flag = "--prometheus-basic-auth-file";
                let text = read(flag, path)?;
                if !text.contains(':') {
                    return Err(ClientError::Access(format!(
                        "{flag} {}: expected USER:PASSWORD",
                        path.display()
                    )));
                }
                secrets::note_account(SECRET, &text);
                (flag, format!("Basic {}", STANDARD.encode(text)))
            }
            (None, None) => return Ok(None),
        };
        let mut value = HeaderValue::from_str(&value).map_err(|_| {
            ClientError::Access(format!(
                "{flag}: the file's content is not a valid header value"
            ))
        })?;
        value.set_sensitive(true);
        Ok(Some(value))
    }
}

fn unix(at: SystemTime) -> String {
    let since = at.duration_since(UNIX_EPOCH).unwrap_or_default();
    format!("{:.3}", since.as_secs_f64())
}

fn read(answer: &Value) -> Result<Answer, String> {
    let data = &answer["data"];
    let pair = |value: &Value| {
        let at = value[0].as_f64()?;
        let number: f64 = value[1].as_str()?.parse().ok()?;
        Some((at, number))
    };
    let of = |series: &Value, values: Vec<(f64, f64)>| Series {
        labels: series["metric"]
            .as_object()
            .into_iter()
            .flatten()
            .filter(|(key, _)| *key != "__name__")
            .map(|(key, value)| (key.clone(), value.as_str().unwrap_or_default().to_owned()))
            .collect(),
        // NaN, for example from 0/0, means that there is no measurement.
        values: values
            .into_iter()
            .filter(|(_, value)| !value.is_nan())
            .collect(),
    };
    let result = data["result"].as_array().into_iter().flatten();
    let series = match data["resultType"].as_str().unwrap_or_default() {
        "vector" => result
            .map(|series| of(series, pair(&series["value"]).into_iter().collect()))
            .collect(),
        "matrix" => result
            .map(|series| {
                let values = series["values"].as_array();
                of(
                    series,
                    values.into_iter().flatten().filter_map(pair).collect(),
                )
            })
            .collect(),
        "scalar" => vec![of(
            &Value::Null,
            pair(&data["result"]).into_iter().collect(),
        )],
        other => {
            return Err(format!(
                "the result type is {other}, which is not numeric; the query must return a vector or a scalar"
            ));
        }
    };
    let warnings = answer["warnings"].as_array();
    Ok(Answer {
        series,
        warnings: warnings
            .into_iter()
            .flatten()
            .filter_map(|warning| warning.as_str().map(str::to_owned))
            .collect(),
    })
}

fn trust(access: &Access, is_https: bool) -> Result<Trust, ClientError> {
    if access.insecure_skip_tls_verify {
        return Ok(Trust::Unverified);
    }
    let Some(path) = &access.ca_file else {
        return Ok(if is_https {
            Trust::Machine(Vec::new())
        } else {
            Trust::PlainHttp
        });
    };
    let failed = |error: &dyn std::fmt::Display| {
        let flag = kperf_text::flag("--prometheus-ca-file", path.display());
        ClientError::Access(format!("{flag}: {error}"))
    };
    let certificates: Vec<_> = CertificateDer::pem_file_iter(path)
        .and_then(Iterator::collect)
        .map_err(|error| failed(&error))?;
    let mut roots = RootCertStore::empty();
    for certificate in certificates {
        roots.add(certificate).map_err(|error| failed(&error))?;
    }
    if roots.is_empty() {
        return Err(failed(&"the file contains no PEM certificate"));
    }
    Ok(Trust::Authorities(roots))
}

#[cfg(test)]
mod tests;
