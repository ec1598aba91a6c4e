//! Chooses the address on which a webhook listens.

use std::{
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket},
    time::Duration,
};

use http::uri::Authority;
use kperf_engine::config::Target;
use kperf_runtime::{Failure, failure};
use tokio::net::{TcpListener, lookup_host};

const DNS_TIMEOUT: Duration = Duration::from_secs(5);

/// Opens the port of a webhook. Returns the host for the webhook's URL, and the listener.
///
/// `address` is `HOST`, `HOST:PORT`, or empty for the address from which this machine reaches `server`.
pub(super) async fn bind(
    address: &str,
    server: &Target,
    targets_simulator: bool,
) -> Result<(String, TcpListener), Failure> {
    let bound = if targets_simulator {
        bind_loopback(address).await
    } else if address.is_empty() {
        let source = source_address(server).await.map_err(|error| {
            let message = format!(
                "cannot determine the address from which this machine reaches {}: {error}; set the webhook's address to an IP address or name at \
                 which API servers reach this machine",
                server.host
            );
            failure("invalid", message)
        })?;
        bind_ip(source, 0).await
    } else {
        bind_address(address, server).await
    };
    bound.map_err(|error| {
        let message = format!("cannot listen on the webhook address `{address}`: {error}");
        failure("invalid", message)
    })
}

/// A plugin needs no grant with a simulator, so the address must cause no network traffic, not even a DNS query.
async fn bind_loopback(address: &str) -> io::Result<(String, TcpListener)> {
    let (host, port) = match address {
        "" => (String::new(), 0),
        address => parse(address)?,
    };
    let ip = parse_ip(&host).filter(IpAddr::is_loopback);
    bind_ip(ip.unwrap_or(Ipv4Addr::LOCALHOST.into()), port).await
}

async fn bind_address(address: &str, server: &Target) -> io::Result<(String, TcpListener)> {
    let (host, port) = parse(address)?;
    let candidates = match parse_ip(&host) {
        Some(ip) => vec![ip],
        None => resolve(&host, server).await,
    };
    for ip in candidates.into_iter().filter(|ip| !ip.is_unspecified()) {
        match TcpListener::bind((ip, port)).await {
            Err(error) if error.kind() == io::ErrorKind::AddrNotAvailable => {}
            listener => return Ok((host, listener?)),
        }
    }
    // The address may be that of a router or a tunnel that forwards to this machine.
    let listener = TcpListener::bind((unspecified(host.starts_with('[')), port)).await?;
    tracing::warn!(
        "webhook: {host} is not an address of this machine, so port {} is open on all interfaces until the run ends; set the webhook's address to a local \
         address to listen on only one interface",
        listener.local_addr()?.port()
    );
    Ok((host, listener))
}

async fn bind_ip(ip: IpAddr, port: u16) -> io::Result<(String, TcpListener)> {
    let host = match ip {
        IpAddr::V4(ip) => ip.to_string(),
        IpAddr::V6(ip) => format!("[{ip}]"),
    };
    Ok((host, TcpListener::bind((ip, port)).await?))
}

/// The addresses of a host name, IPv4 first. Empty if only the cluster can resolve the name.
async fn resolve(host: &str, server: &Target) -> Vec<IpAddr> {
    let Ok(Ok(addresses)) = tokio::time::timeout(DNS_TIMEOUT, lookup_host((host, 0))).await else {
        return Vec::new();
    };
    let mut ips: Vec<IpAddr> = addresses.map(|address| address.ip()).collect();
    ips.sort();
    // /etc/hosts often maps the machine's own name to 127.0.1.1, which is not what that name means to a remote API server.
    let is_server_local = source_address(server)
        .await
        .is_ok_and(|ip| ip.is_loopback());
    if !is_server_local && !host.eq_ignore_ascii_case("localhost") {
        ips.retain(|ip| !ip.is_loopback());
    }
    ips
}

/// The address from which this machine reaches the server.
async fn source_address(server: &Target) -> io::Result<IpAddr> {
    let server = match server.addresses.first() {
        Some(address) => *address,
        None => lookup_host((&*server.host, server.port))
            .await?
            .next()
            .ok_or(io::ErrorKind::NotFound)?,
    };
    // Connecting a datagram socket only looks up the route: nothing is sent.
    let route = UdpSocket::bind((unspecified(server.is_ipv6()), 0))?;
    route.connect(server)?;
    Ok(route.local_addr()?.ip())
}

/// The host as URLs write it, and the port; 0 selects a free port.
fn parse(address: &str) -> io::Result<(String, u16)> {
    let address: Authority = address.parse().map_err(io::Error::other)?;
    Ok((address.host().to_owned(), address.port_u16().unwrap_or(0)))
}

fn parse_ip(host: &str) -> Option<IpAddr> {
    host.trim_matches(['[', ']']).parse().ok()
}

fn unspecified(is_ipv6: bool) -> IpAddr {
    if is_ipv6 {
        Ipv6Addr::UNSPECIFIED.into()
    } else {
        Ipv4Addr::UNSPECIFIED.into()
    }
}
