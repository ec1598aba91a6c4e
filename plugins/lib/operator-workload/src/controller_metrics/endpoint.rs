//! The address of the controller's metrics.

use std::fmt;

use kperf_sdk::benchmark::{
    cluster::{Call, CallTimes},
    prelude::*,
};
use workload::ms;

use crate::file::{Metrics, parse_duration};

/// The host's lower limit for repeated calls.
const MIN_INTERVAL_MS: u64 = 100;
/// A call with this schedule is validated and authorised, but dropped long before it is sent.
const NEVER: CallTimes = CallTimes {
    after_ms: 3_600_000,
    every_ms: 0,
};

#[derive(Clone, Debug)]
pub(crate) struct Endpoint {
    address: Address,
    pub(super) controller: Option<String>,
    pub(super) interval_ms: u64,
}

#[derive(Clone, Debug)]
enum Address {
    Url(String),
    /// A path of the API server.
    Proxy(String),
}

impl Endpoint {
    /// Validates the endpoint, without sending a request.
    pub(crate) fn new(metrics: &Metrics) -> Result<Self, Failure> {
        let path = metrics.path.as_deref().unwrap_or("/metrics");
        if !path.starts_with('/') || metrics.path.is_some() && metrics.url.is_some() {
            let message = "must start with `/`, and requires `service` or `pod`";
            return Err(Failure::invalid_config("metrics.path", message));
        }
        let (key, address) = match (&metrics.url, &metrics.service, &metrics.pod) {
            (Some(url), None, None) => ("metrics.url", Some(Address::Url(url.clone()))),
            (None, Some(service), None) => {
                ("metrics.service", proxy_address("services", service, path))
            }
            (None, None, Some(pod)) => ("metrics.pod", proxy_address("pods", pod, path)),
            _ => {
                return Err(Failure::invalid_config(
                    "metrics",
                    "set one of `url`, `service` and `pod`",
                ));
            }
        };
        let address = address.ok_or_else(|| {
            Failure::invalid_config(
                key,
                "expected NAMESPACE/NAME:PORT, such as widget-system/widget-metrics:8080",
            )
        })?;
        let interval_ms = ms(parse_duration("metrics.interval", &metrics.interval)?);
        if interval_ms < MIN_INTERVAL_MS {
            let message = format!("must be at least {MIN_INTERVAL_MS}ms");
            return Err(Failure::invalid_config("metrics.interval", message));
        }
        let endpoint = Self {
            address,
            controller: metrics.controller.clone(),
            interval_ms,
        };
        endpoint
            .call(NEVER)
            .map_err(|failure| Failure::invalid_config(key, failure.message))?;
        Ok(endpoint)
    }

    pub(super) fn call(&self, times: CallTimes) -> Result<Call, Failure> {
        match &self.address {
            Address::Url(url) => Call::fetch_url(url, times),
            Address::Proxy(path) => Call::fetch(path, times),
        }
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Address::Url(address) | Address::Proxy(address)) = &self.address;
        f.write_str(address)
    }
}

/// `target` is `NAMESPACE/[SCHEME:]NAME[:PORT]`.
fn proxy_address(resource: &str, target: &str, path: &str) -> Option<Address> {
    let is_name = |text: &&str| {
        !text.is_empty()
            && text
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || "-.:".contains(c))
    };
    let (namespace, name) = target.split_once('/')?;
    [namespace, name].iter().all(is_name).then(|| {
        Address::Proxy(format!(
            "/api/v1/namespaces/{namespace}/{resource}/{name}/proxy{path}"
        ))
    })
}
