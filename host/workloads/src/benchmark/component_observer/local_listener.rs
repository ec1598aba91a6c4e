//! Recognises a process of the run behind the URL that a plugin scrapes, so that the views list that process once.

use std::net::{Ipv4Addr, SocketAddr};

use kperf_cluster::{
    observe::{Address, ComponentSpec, Source},
    server_metrics::listens_on,
};

/// Returns the name of the process in `local` that listens on the loopback address of `spec`.
pub(super) fn find<'a>(spec: &ComponentSpec, local: &'a [ComponentSpec]) -> Option<&'a str> {
    let address = loopback_address(spec)?;
    let listener = local.iter().find(|other| {
        let id = other.process().and_then(|process| *process.id.lock());
        id.is_some_and(|id| listens_on(id, address))
    });
    listener.map(|listener| listener.name.as_str())
}

fn loopback_address(spec: &ComponentSpec) -> Option<SocketAddr> {
    let Source::Endpoint(endpoint) = &spec.source else {
        return None;
    };
    let Address::Host(authority) = &endpoint.address else {
        return None;
    };
    let address = match authority.host() {
        "localhost" => SocketAddr::from((Ipv4Addr::LOCALHOST, authority.port_u16()?)),
        _ => authority.as_str().parse().ok()?,
    };
    address.ip().is_loopback().then_some(address)
}
