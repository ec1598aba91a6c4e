//! A client for the `query` and `query_range` endpoints of the Prometheus HTTP API.

use std::{
    collections::BTreeSet,
    path::Path,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use http::{HeaderValue, Method, Request, StatusCode, Uri, header};
use http_body_util::{BodyExt as _, Full, LengthLimitError, Limited};
use kperf_cluster::{
    api::{Idempotent, backoff::retry_with, retry_transient, transient_status},
    target::known_credentials,
};
use kperf_process::http_client::{HttpsClient, Trust, build_client, form_encode};
use kperf_text::{
    file::{self, Kind},
    with_causes,
};
use rustls::RootCertStore;
use rustls_pki_types::{CertificateDer, pem::PemObject as _};
use serde_json::Value;
use thiserror::Error;

use super::ClientConfig;

/// Timeout of one query. Prometheus itself times out after two minutes.
const QUERY_TIMEOUT: Duration = Duration::from_secs(60);
const MAX_RESPONSE_BYTES: usize = 64 << 20;
/// The name of the token or password in messages.
const SECRET_NAME: &str = "the Prometheus credentials";
/// Starts the warnings about the query itself. Other warnings are errors of the storage, so the response lacks data.
const ANNOTATION_PREFIX: &str = "PromQL ";
/// Delay before a query is retried.
const RETRY_DELAY: Duration = Duration::from_millis(500);

#[derive(Clone, Debug, Error)]
pub enum ClientError {
    /// The URL, credentials or certificates are invalid.
    #[error("Prometheus: {0}")]
    Config(String),
    #[error("query {query}: cannot reach Prometheus at {url}: {reason}")]
    Unreachable {
        query: String,
        url: String,
        reason: String,
    },
    /// Prometheus responded with an error.
    #[error("query {query}: {reason}")]
    Rejected {
        query: String,
        reason: String,
        /// Whether the query itself is invalid.
        is_invalid_query: bool,
    },
}

impl ClientError {
    pub fn is_unreachable(&self) -> bool {
        matches!(self, Self::Unreachable { .. })
    }

    /// Returns whether the error is caused by the user's flags or queries file.
    pub fn is_usage(&self) -> bool {
        matches!(
            self,
            Self::Rejected {
                is_invalid_query: true,
                ..
            } | Self::Config(_)
        )
    }
}

/// A time series. Each value has a Unix timestamp in seconds. NaN values are omitted.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Series {
    pub(super) labels: Vec<(String, String)>,
    pub(super) values: Vec<(f64, f64)>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct QueryResponse {
    pub(super) series: Vec<Series>,
    pub(super) warnings: Vec<String>,
}

#[derive(Debug)]
pub struct Client {
    http: HttpsClient,
    config: ClientConfig,
    /// Has no trailing slash.
    base_url: String,
}

impl Client {
    /// Validates the configuration. No connection is opened yet.
    pub fn new(config: &ClientConfig) -> Result<Self, ClientError> {
        let invalid = |reason: &str| ClientError::Config(format!("--prometheus: {reason}"));
        let uri: Uri = config
            .url
            .parse()
            .map_err(|_| invalid("invalid URL; expected a URL such as http://HOST:9090"))?;
        let is_https = match uri.scheme_str() {
            Some("https") => true,
            Some("http") => false,
            _ => return Err(invalid("expected an http:// or https:// URL")),
        };
        let authority = uri.authority().map_or("", |authority| authority.as_str());
        if authority.is_empty() {
            return Err(invalid("the URL has no host"));
        }
        if authority.contains('@') {
            return Err(invalid(
                "the URL contains a user name or password; use --prometheus-basic-auth-file instead",
            ));
        }
        if uri.query().is_some() {
            return Err(invalid(
                "the URL has a query string; specify only scheme, host, port and path",
            ));
        }
        let client = Self {
            http: build_client(trust(config, is_https)?).map_err(ClientError::Config)?,
            base_url: config.url.trim_end_matches('/').to_owned(),
            config: config.clone(),
        };
        client.config.authorization()?;
        Ok(client)
    }

    /// Sends an instant query. `name` identifies it in error messages.
    pub(super) async fn query(
        &self,
        name: &str,
        expression: &str,
        time: SystemTime,
    ) -> Result<QueryResponse, ClientError> {
        let form = [
            ("query", expression.to_owned()),
            ("time", unix_timestamp(time)),
        ];
        self.send_with_retry(name, "/api/v1/query", &form).await
    }

    /// Returns the labels and the current value of each series.
    pub async fn current_values(
        &self,
        expression: &str,
    ) -> Result<Vec<(Vec<(String, String)>, f64)>, ClientError> {
        let response = self
            .query(expression, expression, SystemTime::now())
            .await?;
        let series = response.series.into_iter();
        Ok(series
            .filter_map(|series| Some((series.labels, series.values.last()?.1)))
            .collect())
    }

    pub(super) async fn query_range(
        &self,
        name: &str,
        expression: &str,
        (start, end): (SystemTime, SystemTime),
        step: Duration,
    ) -> Result<QueryResponse, ClientError> {
        let form = [
            ("query", expression.to_owned()),
            ("start", unix_timestamp(start)),
            ("end", unix_timestamp(end)),
            ("step", format!("{}", step.as_secs_f64())),
        ];
        self.send_with_retry(name, "/api/v1/query_range", &form)
            .await
    }

    /// Retries once, unless the error is a usage error.
    async fn send_with_retry(
        &self,
        name: &str,
        path: &str,
        form: &[(&str, String)],
    ) -> Result<QueryResponse, ClientError> {
        let send = || self.send_once(name, path, form);
        retry_with(send, |result, attempts| match result {
            Err(error) if attempts == 1 && !error.is_usage() => {
                tracing::debug!("{error}; retrying");
                Some(RETRY_DELAY)
            }
            _ => None,
        })
        .await
    }

    /// Builds a request. The form is sent in the URL for GET, and in the body otherwise.
    fn build_request(
        &self,
        method: &Method,
        path: &str,
        form: &[(&str, String)],
    ) -> Result<Request<Full<Bytes>>, ClientError> {
        let mut url = format!("{}{path}", self.base_url);
        let mut body = form_encode(form);
        if *method == Method::GET {
            url = format!("{url}?{}", std::mem::take(&mut body));
        }
        let mut request = Request::new(Full::new(Bytes::from(body)));
        *request.method_mut() = method.clone();
        *request.uri_mut() = url
            .parse()
            .map_err(|error: http::uri::InvalidUri| ClientError::Config(error.to_string()))?;
        let headers = request.headers_mut();
        headers.insert(
            header::CONTENT_TYPE,
            HeaderValue::from_static("application/x-www-form-urlencoded"),
        );
        headers.insert(
            header::USER_AGENT,
            HeaderValue::from_static(concat!("kperf-host/", env!("CARGO_PKG_VERSION"))),
        );
        if let Some(authorization) = self.config.authorization()? {
            headers.insert(header::AUTHORIZATION, authorization);
        }
        Ok(request)
    }

    async fn send_once(
        &self,
        name: &str,
        path: &str,
        form: &[(&str, String)],
    ) -> Result<QueryResponse, ClientError> {
        let unreachable = |reason: String| ClientError::Unreachable {
            query: name.to_owned(),
            url: self.base_url.clone(),
            reason,
        };
        let send = async |method| {
            let request = self.build_request(&method, path, form)?;
            let attempt = || self.http.request(request.clone());
            // Retry only a 429 here: a query that ended with a 5xx may have been expensive.
            let sent = retry_transient(Idempotent::No, attempt, |result| {
                let response = result.as_ref().ok()?;
                transient_status(response.status(), response.headers())
            });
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
            let body = Limited::new(response.into_body(), MAX_RESPONSE_BYTES);
            let body = body.collect().await.map_err(|error| {
                unreachable(if error.is::<LengthLimitError>() {
                    format!("the response exceeds the limit of {MAX_RESPONSE_BYTES} bytes; select fewer time series or use a longer step")
                } else {
                    error.to_string()
                })
            })?;
            Ok::<_, ClientError>((status, body.to_bytes()))
        };
        let (status, body) = tokio::time::timeout(QUERY_TIMEOUT, exchange)
            .await
            .map_err(|_| unreachable(format!("timed out after {} s", QUERY_TIMEOUT.as_secs())))??;
        let rejected = |reason: String, is_invalid_query: bool| ClientError::Rejected {
            query: name.to_owned(),
            reason,
            is_invalid_query,
        };
        let json: Value = serde_json::from_slice(&body).map_err(|_| {
            rejected(
                match status {
                    StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => format!(
                        "Prometheus responded with {status}; check --prometheus-token-file or --prometheus-basic-auth-file"
                    ),
                    _ => format!("the response ({status}) is not JSON; check that {} is a Prometheus server", self.base_url),
                },
                false,
            )
        })?;
        if json["status"] != "success" {
            let kind = json["errorType"].as_str().unwrap_or("error");
            let error = json["error"].as_str().unwrap_or("no reason given");
            let is_invalid_query = kind == "bad_data" || status == StatusCode::BAD_REQUEST;
            return Err(rejected(format!("{kind}: {error}"), is_invalid_query));
        }
        // A result that is not numeric is the fault of the query.
        let response = parse_response(&json).map_err(|reason| rejected(reason, true))?;
        let mut warnings = response.warnings.iter();
        match warnings.find(|warning| !warning.starts_with(ANNOTATION_PREFIX)) {
            Some(warning) => Err(rejected(format!("partial response: {warning}"), false)),
            None => Ok(response),
        }
    }
}

impl ClientConfig {
    /// Returns the `authorization` header. Credentials are read for each query, so that a rotated token takes effect.
    pub fn authorization(&self) -> Result<Option<HeaderValue>, ClientError> {
        let read = |flag: &str, path: &Path| {
            known_credentials::register_file(SECRET_NAME, path);
            file::read(path, Kind::SECRET)
                .map(|text| text.trim().to_owned())
                .map_err(|error| ClientError::Config(format!("{flag} {error}")))
        };
        let (flag, value) = match (&self.token_file, &self.basic_auth_file) {
            (Some(path), _) => {
                let flag = "--prometheus-token-file";
                let token = read(flag, path)?;
                known_credentials::register(SECRET_NAME, &token);
                (flag, format!("Bearer {token}"))
            }
            (None, Some(path)) => {
                let flag = "--prometheus-basic-auth-file";
                let text = read(flag, path)?;
                if !text.contains(':') {
                    return Err(ClientError::Config(format!(
                        "{flag} {}: expected USER:PASSWORD",
                        path.display()
                    )));
                }
                known_credentials::register_userinfo(SECRET_NAME, &text);
                (flag, format!("Basic {}", STANDARD.encode(text)))
            }
            (None, None) => return Ok(None),
        };
        let mut value = HeaderValue::from_str(&value).map_err(|_| {
            ClientError::Config(format!(
                "{flag}: the file's content is not a valid header value"
            ))
        })?;
        value.set_sensitive(true);
        Ok(Some(value))
    }
}

fn unix_timestamp(time: SystemTime) -> String {
    let since_epoch = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    format!("{:.3}", since_epoch.as_secs_f64())
}

fn parse_response(json: &Value) -> Result<QueryResponse, String> {
    let data = &json["data"];
    let parse_sample = |value: &Value| {
        let timestamp = value[0].as_f64()?;
        let number: f64 = value[1].as_str()?.parse().ok()?;
        Some((timestamp, number))
    };
    let to_series = |series: &Value, values: Vec<(f64, f64)>| Series {
        labels: series["metric"]
            .as_object()
            .into_iter()
            .flatten()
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
            .map(|series| to_series(series, parse_sample(&series["value"]).into_iter().collect()))
            .collect(),
        "matrix" => result
            .map(|series| {
                let values = series["values"].as_array();
                to_series(
                    series,
                    values
                        .into_iter()
                        .flatten()
                        .filter_map(parse_sample)
                        .collect(),
                )
            })
            .collect(),
        "scalar" => vec![to_series(
            &Value::Null,
            parse_sample(&data["result"]).into_iter().collect(),
        )],
        other => {
            return Err(format!(
                "the result type is {other}, which is not numeric; the query must return a vector or a scalar"
            ));
        }
    };
    let warnings = json["warnings"].as_array();
    Ok(QueryResponse {
        series: without_redundant_names(series),
        warnings: warnings
            .into_iter()
            .flatten()
            .filter_map(|warning| warning.as_str().map(str::to_owned))
            .collect(),
    })
}

/// Removes the metric names, unless some series differ in no other label.
fn without_redundant_names(mut all: Vec<Series>) -> Vec<Series> {
    let is_other = |(key, _): &(String, String)| key != "__name__";
    let label_sets: BTreeSet<Vec<_>> = all
        .iter()
        .map(|series| {
            series
                .labels
                .iter()
                .filter(|label| is_other(label))
                .collect()
        })
        .collect();
    if label_sets.len() == all.len() {
        for series in &mut all {
            series.labels.retain(is_other);
        }
    }
    all
}

fn trust(config: &ClientConfig, is_https: bool) -> Result<Trust, ClientError> {
    if config.insecure_skip_tls_verify {
        return Ok(Trust::Unverified);
    }
    let Some(path) = &config.ca_file else {
        return Ok(if is_https {
            Trust::System(Vec::new())
        } else {
            Trust::PlainHttp
        });
    };
    let invalid = |error: &dyn std::fmt::Display| {
        let flag = kperf_text::flag("--prometheus-ca-file", path.display());
        ClientError::Config(format!("{flag}: {error}"))
    };
    let certificates: Vec<_> = CertificateDer::pem_file_iter(path)
        .and_then(Iterator::collect)
        .map_err(|error| invalid(&error))?;
    let mut roots = RootCertStore::empty();
    for certificate in certificates {
        roots.add(certificate).map_err(|error| invalid(&error))?;
    }
    if roots.is_empty() {
        return Err(invalid(&"the file contains no PEM certificate"));
    }
    Ok(Trust::Custom(roots))
}

#[cfg(test)]
mod tests;
