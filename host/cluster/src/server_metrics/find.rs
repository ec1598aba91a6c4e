//! Discovers the instances of an API server: all addresses that its host name resolves to, and the addresses in the
//! EndpointSlice of the `kubernetes` Service.

use std::{future::Future, io, net::SocketAddr, pin::Pin};

use kperf_load::plan::Target;
use serde_json::Value;

use crate::{api::json::items_of, target::proxy::authority};

/// The EndpointSlice in which instances register themselves.
pub(crate) const SLICE: &str =
    "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices/kubernetes";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// An address that the server's URL resolves to.
    Url,
    /// An address from the EndpointSlice, which may be unreachable from outside the cluster network.
    Cluster,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Place {
    /// Address and port; with a proxy, the host name and port for the proxy to resolve.
    pub(crate) name: String,
    /// `None` if the connection goes through a proxy.
    pub(crate) address: Option<SocketAddr>,
    pub(crate) origin: Origin,
}

impl Place {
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

pub(crate) async fn of_url(target: &Target, resolver: &dyn Resolve) -> io::Result<Vec<Place>> {
    if target.proxy.is_some() {
        // Only the proxy knows how many addresses the name has.
        return Ok(vec![Place {
            name: authority(&target.host, target.port),
            address: None,
            origin: Origin::Url,
        }]);
    }
    let found = if target.addresses.is_empty() {
        resolver.resolve(&target.host, target.port).await?
    } else {
        target.addresses.clone()
    };
    let mut places: Vec<Place> = Vec::new();
    for address in found {
        let place = Place::direct(address, Origin::Url);
        if !places.contains(&place) {
            places.push(place);
        }
    }
    Ok(places)
}

/// Returns the addresses of the ready endpoints, with the HTTPS port.
pub(crate) fn of_slice(slice: &Value) -> Vec<SocketAddr> {
    let port = items_of(&slice["ports"])
        .find(|port| port["name"] == "https")
        .or_else(|| slice["ports"].get(0))
        .and_then(|port| port["port"].as_u64())
        .and_then(|port| u16::try_from(port).ok());
    let Some(port) = port else {
        return Vec::new();
    };
    items_of(&slice["endpoints"])
        .filter(|endpoint| endpoint["conditions"]["ready"].as_bool() != Some(false))
        .flat_map(|endpoint| items_of(&endpoint["addresses"]))
        .filter_map(|address| address.as_str()?.parse().ok())
        .map(|address| SocketAddr::new(address, port))
        .collect()
}

#[cfg(test)]
mod tests;
