//! The socket and the gRPC server to which workers connect.

use std::{
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
};

use nix::{
    errno::Errno,
    sys::socket::{setsockopt, sockopt::Ipv6V6Only},
};
use tokio::{
    net::{TcpListener, TcpSocket},
    task::JoinHandle,
};
use tokio_stream::wrappers::TcpListenerStream;
use tonic::transport::Server;

use super::OrchestratorOptions;
use crate::{
    error::NetworkError,
    grpc_service::Service,
    proto::orchestrator_server::OrchestratorServer,
    proto_convert::MAX_MESSAGE_BYTES,
    worker::{KEEPALIVE_INTERVAL, KEEPALIVE_TIMEOUT},
};

/// Maximum number of connections waiting to be accepted; the same as in tokio's `bind`.
const LISTEN_BACKLOG: u32 = 1024;

/// Listens on an address. `[::]` is dual-stack regardless of the system default, and falls back to IPv4 if IPv6 is
/// disabled.
pub(super) async fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    if address.ip() != IpAddr::V6(Ipv6Addr::UNSPECIFIED) {
        return TcpListener::bind(address).await;
    }
    let listen_dual_stack = || {
        let socket = TcpSocket::new_v6()?;
        setsockopt(&socket, Ipv6V6Only, &false)?;
        // As in tokio's `bind`: otherwise lingering connections of a previous orchestrator could block the port.
        socket.set_reuseaddr(true)?;
        socket.bind(address)?;
        socket.listen(LISTEN_BACKLOG)
    };
    match listen_dual_stack() {
        Err(error)
            if error.kind() == io::ErrorKind::AddrNotAvailable
                || error.raw_os_error() == Some(Errno::EAFNOSUPPORT as i32) =>
        {
            TcpListener::bind((Ipv4Addr::UNSPECIFIED, address.port())).await
        }
        listener => listener,
    }
}

/// Stops the gRPC server when dropped.
pub(super) struct ServerGuard(JoinHandle<()>);

impl Drop for ServerGuard {
    fn drop(&mut self) {
        self.0.abort();
    }
}

pub(super) fn serve(
    options: &OrchestratorOptions,
    listener: TcpListener,
    service: Service,
) -> Result<ServerGuard, NetworkError> {
    let mut server = Server::builder()
        .tcp_nodelay(true)
        .http2_keepalive_interval(Some(KEEPALIVE_INTERVAL))
        .http2_keepalive_timeout(Some(KEEPALIVE_TIMEOUT));
    if let Some(certificates) = &options.certificates {
        server = server
            .tls_config(certificates.server_config()?)
            .map_err(|error| NetworkError::Certificates {
                path: certificates.directory().to_owned(),
                reason: error.to_string(),
            })?;
    }
    let service = OrchestratorServer::new(service)
        .max_decoding_message_size(MAX_MESSAGE_BYTES)
        .max_encoding_message_size(MAX_MESSAGE_BYTES);
    Ok(ServerGuard(tokio::spawn(async move {
        let incoming = TcpListenerStream::new(listener);
        if let Err(error) = server.serve_with_incoming(service, incoming).await {
            tracing::error!("the orchestrator's gRPC server failed: {error}");
        }
    })))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn unspecified_ipv6_address_listens_dual_stack() {
        let listener = listen((Ipv6Addr::UNSPECIFIED, 0).into()).await.unwrap();
        let address = listener.local_addr().unwrap();
        for host in [Ipv4Addr::LOCALHOST.into(), IpAddr::V6(Ipv6Addr::LOCALHOST)] {
            // On a machine without IPv6, test only the IPv4 address.
            if host.is_ipv4() || address.is_ipv6() && std::net::UdpSocket::bind((host, 0)).is_ok() {
                tokio::net::TcpStream::connect((host, address.port()))
                    .await
                    .unwrap();
            }
        }
    }
}
