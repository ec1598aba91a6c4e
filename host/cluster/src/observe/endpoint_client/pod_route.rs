//! Chooses between the API server's proxy and a port forward, once for each pod.
//!
//! The proxy dials the pod's IP address from the control plane. That fails behind a firewall, as on private GKE clusters, and
//! for a port that is bound to loopback, as that of kubeadm's etcd. A port forward passes through the kubelet instead.

use std::{sync::atomic::Ordering::Relaxed, time::Duration};

use http::request::Builder;

use super::EndpointClient;
use crate::{
    api::{ApiFailure, core_object_path, streaming::StreamedResponse},
    observe::{Address, PodAccess, Replica},
};

/// A firewall drops packets, so the proxy would fail only after its dial timeout of 30 s.
const PORT_FORWARD_DELAY: Duration = Duration::from_secs(1);

#[derive(Clone, PartialEq, Eq)]
pub(super) enum Route {
    Proxy,
    PortForward,
    /// Neither route has worked yet. Holds the error of the port forward.
    Unknown(String),
}

impl EndpointClient {
    pub(super) async fn send_to_pod(
        &self,
        replica: &Replica,
        path: &str,
        request: fn() -> Builder,
    ) -> Result<StreamedResponse, ApiFailure> {
        let response = match self.route(replica) {
            Some(Route::PortForward) => {
                let response = self.send_directly(replica, path, request()).await?;
                self.check(path, response).await
            }
            None | Some(Route::Unknown(_)) if self.can_forward_port(replica) => {
                self.find_route(replica, path, request).await
            }
            _ => {
                let response = self.send_via_proxy(replica, path, request()).await;
                response.map_err(|failure| self.with_proxy_hint(replica, failure))
            }
        };
        let should_skip_pods = match &response {
            // The address as the user wrote it works, so the pods need not be listed again.
            Ok(_) => replica.pod.is_none(),
            // The user may have the permission for `services/proxy` only.
            Err(failure) => {
                matches!(self.spec.address, Address::Service { .. })
                    && failure.status == 403
                    && replica.pod.is_some()
                    && self.route(replica) != Some(Route::PortForward)
            }
        };
        self.skips_pods.fetch_or(should_skip_pods, Relaxed);
        response
    }

    /// Returns a suffix for the error of the proxy. It is empty unless a port forward has failed too.
    pub(in crate::observe) fn port_forward_failure(&self, replica: &Replica) -> String {
        match self.route(replica) {
            Some(Route::Unknown(error)) => format!("; a port forward failed too: {error}"),
            _ => String::new(),
        }
    }

    pub(super) fn forget_former_routes(&self, replicas: &[Replica]) {
        let mut routes = self.routes.lock();
        if routes.len() > replicas.len() {
            routes.retain(|name, _| replicas.iter().any(|replica| replica.name == *name));
        }
    }

    /// Tries the proxy first. If the proxy is slow, denied or returns a server error, also tries a port forward. Records the
    /// route that works.
    async fn find_route(
        &self,
        replica: &Replica,
        path: &str,
        request: fn() -> Builder,
    ) -> Result<StreamedResponse, ApiFailure> {
        let delayed_port_forward = async {
            tokio::time::sleep(PORT_FORWARD_DELAY).await;
            self.try_port_forward(replica, path, request()).await
        };
        let proxied = tokio::select! {
            response = self.send_via_proxy(replica, path, request()) => response,
            Some(response) = delayed_port_forward => return response,
        };
        match proxied {
            Ok(response) => {
                self.set_route(replica, Route::Proxy);
                Ok(response)
            }
            Err(mut failure) if matches!(failure.status, 403 | 500..) => {
                let forwarded = self.try_port_forward(replica, path, request()).await;
                failure.message += &self.port_forward_failure(replica);
                forwarded.unwrap_or(Err(failure))
            }
            Err(failure) => Err(self.with_hint(failure)),
        }
    }

    /// Returns `None` unless the endpoint responds. Its server error does not count, because the concurrent request through
    /// the proxy may be the cause: a process records only one CPU profile at a time.
    async fn try_port_forward(
        &self,
        replica: &Replica,
        path: &str,
        request: Builder,
    ) -> Option<Result<StreamedResponse, ApiFailure>> {
        let error = match self.send_directly(replica, path, request).await {
            Ok(response) if response.status().is_server_error() => {
                format!("HTTP {}", response.status())
            }
            Ok(response) => {
                self.set_route(replica, Route::PortForward);
                return Some(self.check(path, response).await);
            }
            Err(failure) => failure.message,
        };
        self.set_route(replica, Route::Unknown(error));
        None
    }

    async fn send_via_proxy(
        &self,
        replica: &Replica,
        path: &str,
        request: Builder,
    ) -> Result<StreamedResponse, ApiFailure> {
        let name = match (&self.tls, replica.port.as_str()) {
            (Some(_), port) => format!("https:{}:{port}", replica.name),
            (None, "") => replica.name.clone(),
            (None, port) => format!("{}:{port}", replica.name),
        };
        let uri =
            core_object_path(self.resource(replica), &replica.namespace, &name)? + "/proxy" + path;
        self.cluster.open(&uri, request).await
    }

    /// Through the proxy, a denial by the API server looks like one by the endpoint.
    fn with_proxy_hint(&self, replica: &Replica, mut failure: ApiFailure) -> ApiFailure {
        if failure.status == 403 && self.spec.pod_access == PodAccess::ProxyOrPortForward {
            failure.message += &format!(
                "; if the cluster denies `{}/proxy`, grant `list` on pods and `get` and `create` on `pods/portforward`",
                self.resource(replica)
            );
        }
        self.with_hint(failure)
    }

    fn can_forward_port(&self, replica: &Replica) -> bool {
        self.spec.pod_access == PodAccess::ProxyOrPortForward
            && self.resource(replica) == "pods"
            && replica.port.parse::<u16>().is_ok()
    }

    fn resource(&self, replica: &Replica) -> &'static str {
        match (&self.spec.address, &replica.pod) {
            (Address::Service { .. }, None) => "services",
            _ => "pods",
        }
    }

    fn route(&self, replica: &Replica) -> Option<Route> {
        self.routes.lock().get(&replica.name).cloned()
    }

    fn set_route(&self, replica: &Replica, route: Route) {
        self.routes.lock().insert(replica.name.clone(), route);
    }
}
