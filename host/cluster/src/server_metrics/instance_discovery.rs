//! Discovers the instances of an API server: all addresses that its host name resolves to, and the addresses in the
//! EndpointSlice of the `kubernetes` Service.

use std::{future::Future, io, net::SocketAddr, pin::Pin};

use kperf_engine::config::Target;
use serde_json::Value;

use crate::{api::json_accessors::array_items, target::proxy::authority};

/// The EndpointSlice in which instances register themselves.
pub(crate) const ENDPOINT_SLICE_PATH: &str =
    "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices/kubernetes";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// An address that the server's URL resolves to.
    Url,
    /// An address from the EndpointSlice, which may be unreachable from outside the cluster network.
    Cluster,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Endpoint {
    /// Address and port; with a proxy, the host name and port for the proxy to resolve.
    pub(crate) name: String,
    /// `None` if the connection goes through a proxy.
    pub(crate) address: Option<SocketAddr>,
    pub(crate) origin: Origin,
}

impl Endpoint {
    pub(crate) fn direct(address: SocketAddr, origin: Origin) -> Self {
        Self {
            name: address.to_string(),
            address: Some(address),
            origin,
        }
    }
}

/// Resolves a host name to all of its addresses.
pub trait Resolve: Send + Sync {
    fn resolve<'a>(
        &'a self,
        host: &'a str,
        port: u16,
    ) -> Pin<Box<dyn Future<Output = io::Result<Vec<SocketAddr>>> + Send + 'a>>;
}

#[derive(Clone, Copy, Debug, Default)]
pub struct SystemResolver;

impl Resolve for SystemResolver {
    fn resolve<'a>(
        &'a self,
        host: &'a str,
        port: u16,
    ) -> Pin<Box<dyn Future<Output = io::Result<Vec<SocketAddr>>> + Send + 'a>> {
        Box::pin(async move { Ok(tokio::net::lookup_host((host, port)).await?.collect()) })
    }
}

pub(crate) async fn resolve_endpoints(
    target: &Target,
    resolver: &dyn Resolve,
) -> io::Result<Vec<Endpoint>> {
    if target.proxy.is_some() {
        // Only the proxy knows how many addresses the name has.
        return Ok(vec![Endpoint {
            name: authority(&target.host, target.port),
            address: None,
            origin: Origin::Url,
        }]);
    }
    let addresses = if target.addresses.is_empty() {
        resolver.resolve(&target.host, target.port).await?
    } else {
        target.addresses.clone()
    };
    let mut endpoints: Vec<Endpoint> = Vec::new();
    for address in addresses {
        let endpoint = Endpoint::direct(address, Origin::Url);
        if !endpoints.contains(&endpoint) {
            endpoints.push(endpoint);
        }
    }
    Ok(endpoints)
}

/// Returns the addresses of the ready endpoints, with the HTTPS port.
pub(crate) fn ready_addresses(slice: &Value) -> Vec<SocketAddr> {
    let port = array_items(&slice["ports"])
        .find(|port| port["name"] == "https")
        .or_else(|| slice["ports"].get(0))
        .and_then(|port| port["port"].as_u64())
        .and_then(|port| u16::try_from(port).ok());
    let Some(port) = port else {
        return Vec::new();
    };
    array_items(&slice["endpoints"])
        .filter(|endpoint| endpoint["conditions"]["ready"].as_bool() != Some(false))
        .flat_map(|endpoint| array_items(&endpoint["addresses"]))
        .filter_map(|address| address.as_str()?.parse().ok())
        .map(|address| SocketAddr::new(address, port))
        .collect()
}

#[cfg(test)]
mod tests;
