//! Prometheus flags shared by `run`, `bench` and `audit`.

use std::path::PathBuf;

use clap::Args;
use kperf_monitoring::server_metrics::prometheus::ClientConfig;

/// The Prometheus server and the queries to run.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Prometheus")]
pub struct PrometheusArgs {
    /// Prometheus server to query.
    ///
    /// For `run`, the time window is the run itself; benchmarks may also query the server.
    #[arg(long, value_name = "URL", hide_short_help = true)]
    pub prometheus: Option<String>,
    /// File with queries and their thresholds.
    ///
    /// A YAML file (`audit --help` has an example), a perfscale-audit input file, or a kube-burner alert or metrics profile.
    #[arg(
        long,
        value_name = "FILE",
        requires = "prometheus",
        hide_short_help = true
    )]
    pub queries: Option<PathBuf>,
    /// File with a bearer token for Prometheus.
    #[arg(
        long,
        value_name = "FILE",
        requires = "prometheus",
        hide_short_help = true
    )]
    pub prometheus_token_file: Option<PathBuf>,
    /// File with USER:PASSWORD for Prometheus.
    #[arg(
        long,
        value_name = "FILE",
        requires = "prometheus",
        conflicts_with = "prometheus_token_file",
        hide_short_help = true
    )]
    pub prometheus_basic_auth_file: Option<PathBuf>,
    /// CA certificates for Prometheus, in PEM format [default: the system's trust store].
    #[arg(
        long,
        value_name = "FILE",
        requires = "prometheus",
        hide_short_help = true
    )]
    pub prometheus_ca_file: Option<PathBuf>,
    /// Skip verification of the Prometheus server's TLS certificate.
    #[arg(long, requires = "prometheus", hide_short_help = true)]
    pub prometheus_insecure_skip_tls_verify: bool,
}

impl PrometheusArgs {
    pub fn access(&self) -> Option<ClientConfig> {
        Some(ClientConfig {
            url: self.prometheus.clone()?,
            token_file: self.prometheus_token_file.clone(),
            basic_auth_file: self.prometheus_basic_auth_file.clone(),
            ca_file: self.prometheus_ca_file.clone(),
            insecure_skip_tls_verify: self.prometheus_insecure_skip_tls_verify,
        })
    }
}
