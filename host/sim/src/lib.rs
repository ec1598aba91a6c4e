//! An in-memory Kubernetes API server, for load tests without a cluster and for our own tests.
//!
//! A request passes through `server` (socket, TLS, HTTP) → `handler` (faults, authentication) → `url_parsing` → `verbs` →
//! `store`. The response is built by `response` and `response_body`, and compressed by `gzip` if it is large. `go_types` rejects
//! values that Go could not decode. `controllers` simulates the controllers, and `initial_objects` creates the initial objects.
//!
//! [`limitations`] lists known differences from kube-apiserver.
//!
//! ```no_run
//! let sim = kperf_sim::Sim::start(kperf_sim::SimConfig::default())?;
//! println!("{}", sim.url());
//! # Ok::<(), kperf_sim::SimError>(())
//! ```

// Makes the build fail early if the WebAssembly target cannot be installed.
use kperf_toolchain as _;

mod audit_log;
mod auth;
mod cbor;
mod config;
mod container_log;
mod controllers;
mod crd_schema_validation;
mod discovery_and_health;
mod faults;
mod go_types;
mod gzip;
mod handler;
mod initial_objects;
mod json_accessors;
mod kubectl_table;
mod kubernetes_version;
pub mod limitations;
mod metrics;
mod name_generation;
mod object_defaults;
mod object_validation;
mod patch;
mod pod_security;
mod protobuf;
mod resource_registry;
mod response;
mod response_body;
mod selector;
mod server;
mod status_errors;
mod store;
mod timestamps;
mod url_parsing;
mod verbs;

use std::{
    fmt,
    net::{IpAddr, SocketAddr, TcpListener},
    path::PathBuf,
    sync::Arc,
    thread::JoinHandle,
};

use base64::Engine as _;
use serde_json::json;
use tokio::sync::{mpsc, watch};
use tokio_rustls::TlsAcceptor;

pub use config::{Lifecycle, Seed, SeedError, SimConfig};
pub use faults::{Capacity, FaultControl, Faults, FaultsError, ScriptedResponse, Stall};
pub use kubernetes_version::{Version, VersionError};

use crate::{
    audit_log::AuditLog, auth::Credentials, container_log::ContainerLog,
    controllers::ControllerConfig, faults::FaultState, gzip::Gzip, handler::SharedState,
    metrics::Metrics, store::Store,
};

#[derive(Debug, thiserror::Error)]
pub enum SimError {
    #[error(
        "the simulator cannot listen on {address}: {source}; choose another address, or use port 0 for any free port"
    )]
    Listen {
        address: SocketAddr,
        source: std::io::Error,
    },
    #[error("the simulator cannot write its audit log {}: {source}", path.display())]
    AuditLog {
        path: PathBuf,
        source: std::io::Error,
    },
    #[error("the simulator cannot start its threads: {0}")]
    Threads(#[from] std::io::Error),
    #[error("the simulator cannot generate its certificates: {0}")]
    Certificates(#[from] rcgen::Error),
    #[error("the simulator cannot set up TLS: {0}")]
    Tls(#[from] rustls::Error),
    #[error("the simulator cannot verify client certificates: {0}")]
    Credentials(String),
}

/// A running simulator. It stops when this is dropped.
pub struct Sim {
    address: SocketAddr,
    url: String,
    tls: bool,
    shared: Arc<SharedState>,
    stop: watch::Sender<bool>,
    threads: Vec<JoinHandle<()>>,
}

impl fmt::Debug for Sim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Sim")
            .field("url", &self.url)
            .finish_non_exhaustive()
    }
}

impl Sim {
    /// Starts the server on its own threads. Returns once it is listening and all seed objects have been created.
    pub fn start(config: SimConfig) -> Result<Self, SimError> {
        let listen_error = |source| SimError::Listen {
            address: config.listen,
            source,
        };
        let listener = TcpListener::bind(config.listen).map_err(listen_error)?;
        let audit_log = config.audit_log.map(|path| match AuditLog::open(&path) {
            Ok(log) => Ok(Arc::new(log)),
            Err(source) => Err(SimError::AuditLog { path, source }),
        });
        listener.set_nonblocking(true).map_err(listen_error)?;
        let address = listener.local_addr().map_err(listen_error)?;
        let (credentials, tls_config) = Credentials::generate(address.ip())?;
        let scheme = if config.tls { "https" } else { "http" };
        let url = format!("{scheme}://{}", connect_address(address));
        let threads = config.threads.max(1);

        let store = Arc::new(Store::new(config.history_events.max(1), config.version));
        initial_objects::seed(&store, &config.seed_objects);
        let (change_sender, change_receiver) = mpsc::unbounded_channel();
        store.subscribe(change_sender);
        let shared = Arc::new(SharedState {
            store: Arc::clone(&store),
            faults: Arc::new(FaultState::new(config.faults.clone())),
            credentials,
            metrics: Metrics::new(),
            gzip: Gzip::default(),
            log: ContainerLog::new(config.log_lines),
            audit_log: audit_log.transpose()?,
            open: config.open,
            max_concurrent_streams: config.max_concurrent_streams,
            url: url.clone(),
            threads,
        });
        let (stop, stopped) = watch::channel(false);
        let mut sim = Self {
            address,
            url,
            tls: config.tls,
            shared: Arc::clone(&shared),
            stop,
            threads: Vec::new(),
        };
        let acceptor = config.tls.then(|| TlsAcceptor::from(Arc::new(tls_config)));
        let mut workers = Vec::new();
        for i in 1..threads {
            let (sender, connections) = mpsc::unbounded_channel();
            workers.push(sender);
            let work = server::run_worker(
                connections,
                Arc::clone(&shared),
                acceptor.clone(),
                stopped.clone(),
            );
            sim.spawn(&format!("sim-{i}"), work)?;
        }
        let (sender, connections) = mpsc::unbounded_channel();
        workers.push(sender);
        let work = server::run_worker(connections, Arc::clone(&shared), acceptor, stopped.clone());
        let accept = server::accept(listener, workers, stopped.clone());
        // The first thread also accepts connections.
        sim.spawn("sim-0", async move {
            tokio::join!(work, accept);
        })?;
        let controller_config = ControllerConfig {
            delays: config.lifecycle,
            controllers: config.controllers,
            kubevirt: config.seed_objects.kubevirt,
        };
        sim.spawn(
            "sim-lifecycle",
            controllers::run(store, controller_config, change_receiver, stopped),
        )?;
        Ok(sim)
    }

    fn spawn(
        &mut self,
        name: &str,
        work: impl Future<Output = ()> + Send + 'static,
    ) -> Result<(), SimError> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        let shared = Arc::clone(&self.shared);
        let thread = std::thread::Builder::new()
            .name(name.to_owned())
            .spawn(move || {
                shared.metrics.register_thread();
                runtime.block_on(work);
                // Stops without waiting for open connections.
                runtime.shutdown_background();
            })?;
        self.threads.push(thread);
        Ok(())
    }

    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// URL of the server, such as `https://127.0.0.1:41234`, without a trailing slash.
    pub fn url(&self) -> String {
        self.url.clone()
    }

    /// The CA certificate, PEM.
    pub fn ca_pem(&self) -> &str {
        &self.shared.credentials.ca_pem
    }

    /// A bearer token with all permissions.
    pub fn token(&self) -> &str {
        &self.shared.credentials.token
    }

    /// A client certificate with all permissions, PEM.
    pub fn client_cert_pem(&self) -> &str {
        &self.shared.credentials.client_cert_pem
    }

    /// The key of [`Sim::client_cert_pem`], PEM (PKCS #8).
    pub fn client_key_pem(&self) -> &str {
        &self.shared.credentials.client_key_pem
    }

    /// A kubeconfig in YAML, which contains the CA certificate and the token.
    pub fn kubeconfig(&self) -> String {
        let encode = |text: &str| base64::engine::general_purpose::STANDARD.encode(text);
        let mut cluster = json!({"server": self.url});
        if self.tls {
            cluster["certificate-authority-data"] = json!(encode(self.ca_pem()));
        }
        let config = json!({
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": "kperf-sim", "cluster": cluster}],
            "users": [{"name": "kperf-sim", "user": {"token": self.token()}}],
            "contexts": [{"name": "kperf-sim", "context": {"cluster": "kperf-sim", "user": "kperf-sim"}}],
            "current-context": "kperf-sim",
        });
        response::to_yaml(&config)
    }

    /// Returns a handle to change the faults while the server runs.
    pub fn faults(&self) -> FaultControl {
        FaultControl::new(Arc::clone(&self.shared.faults))
    }

    /// Deletes the history of changes, like a compaction of etcd. Older watches and continue tokens then get 410.
    pub fn compact(&self) {
        self.shared.store.compact();
    }

    /// Stops the server and waits for its threads.
    pub fn stop(mut self) {
        self.shut_down();
    }

    fn shut_down(&mut self) {
        self.stop.send_replace(true);
        for thread in self.threads.drain(..) {
            // If the thread has panicked, the panic was already printed.
            let _ = thread.join();
        }
    }
}

impl Drop for Sim {
    fn drop(&mut self) {
        self.shut_down();
    }
}

/// An address to which clients can connect: loopback if the server listens on all addresses.
fn connect_address(address: SocketAddr) -> SocketAddr {
    if !address.ip().is_unspecified() {
        return address;
    }
    let ip = if address.is_ipv4() {
        IpAddr::from([127, 0, 0, 1])
    } else {
        IpAddr::from([0, 0, 0, 0, 0, 0, 0, 1u16])
    };
    SocketAddr::new(ip, address.port())
}
