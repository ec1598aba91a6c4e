//! Flags that select the target API server.

use std::{
    ffi::OsString,
    path::{Path, PathBuf},
};

use anyhow::bail;
use clap::{
    Args,
    builder::{OsStringValueParser, TypedValueParser as _},
};
use kperf_cluster::{ServerFlags, TargetSource};
use kperf_process::{
    exit_code::{Exit, ExitError, OrExit as _},
    terminal::warnings::WarningPrinter,
};
use kperf_run::{
    consent::Consent,
    local_control_plane::ControlPlaneChoice,
    target::{ALLOW_PROTECTED_FLAG, ClusterChoice, TargetChoice},
};
use kperf_workloads::runner_group::LocalTarget;

use crate::cli::sim;

/// Target flags that conflict with the `--server` options.
const SERVER_CONFLICTS: [&str; 5] = [
    "kubeconfig",
    "context",
    "in_cluster",
    "sim",
    "control_plane",
];

/// Target flags that conflict with the `--sim` options.
const SIM_CONFLICTS: [&str; 5] = [
    "kubeconfig",
    "context",
    "in_cluster",
    "server",
    "control_plane",
];

/// The target API server.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Target")]
pub struct TargetArgs {
    /// Kubeconfig file [default: $KUBECONFIG, then ~/.kube/config].
    ///
    /// If neither exists, the pod's service account is used.
    // Clap's default parser rejects an empty path, which in kperf selects the pod's service account.
    #[arg(long, value_name = "FILE", value_parser = OsStringValueParser::new().map(PathBuf::from))]
    pub kubeconfig: Option<PathBuf>,
    /// Kubeconfig context to use [default: the current context].
    #[arg(long, alias = "kube-context", value_name = "NAME")]
    pub context: Option<String>,
    /// Use the pod's service account.
    #[arg(long, conflicts_with_all = ["kubeconfig", "context", "server", "sim"], hide_short_help = true)]
    pub in_cluster: bool,
    /// URL of the API server, instead of a kubeconfig.
    #[arg(long, value_name = "URL", conflicts_with_all = ["kubeconfig", "context", "sim"], hide_short_help = true)]
    pub server: Option<String>,
    // Clap ignores `requires = "server"` when another flag conflicts with `server`. Each `--server` option therefore
    // lists the conflicts itself, so that no flag is accepted and silently ignored.
    /// Bearer token for --server [default: $KPERF_TOKEN, unless --token-file is given].
    #[arg(hide_short_help = true)]
    // Do not use clap's `env`: if the variable were set, clap would require --server and reject --token-file.
    #[arg(long, value_name = "TOKEN", requires = "server", conflicts_with_all = SERVER_CONFLICTS)]
    pub token: Option<String>,
    /// File with the bearer token for --server; reloaded when it changes.
    #[arg(
        long,
        value_name = "FILE",
        requires = "server",
        conflicts_with_all = SERVER_CONFLICTS,
        conflicts_with = "token",
        hide_short_help = true
    )]
    pub token_file: Option<PathBuf>,
    /// CA certificates for --server, in PEM format.
    #[arg(
        long,
        alias = "certificate-authority",
        value_name = "FILE",
        requires = "server",
        conflicts_with_all = SERVER_CONFLICTS,
        hide_short_help = true
    )]
    pub ca_file: Option<PathBuf>,
    /// Client certificate for --server, in PEM format.
    #[arg(
        long,
        value_name = "FILE",
        requires = "server",
        requires = "client_key",
        conflicts_with_all = SERVER_CONFLICTS,
        hide_short_help = true
    )]
    pub client_certificate: Option<PathBuf>,
    /// Private key of the client certificate, in PEM format.
    #[arg(
        long,
        value_name = "FILE",
        requires = "server",
        requires = "client_certificate",
        conflicts_with_all = SERVER_CONFLICTS,
        hide_short_help = true
    )]
    pub client_key: Option<PathBuf>,
    /// Skip verification of the server's TLS certificate.
    #[arg(long, requires = "server", conflicts_with_all = SERVER_CONFLICTS, hide_short_help = true)]
    pub insecure_skip_tls_verify: bool,
    /// Run against the simulator instead of a cluster.
    ///
    /// The simulator is an in-memory API server in this process. The optional value is a comma-separated list of object
    /// counts; the default is nodes=10,namespaces=4,pods=250,configmaps=100 (pods and configmaps are per namespace).
    #[arg(long, value_name = "OBJECTS", num_args = 0..=1, require_equals = true, default_missing_value = "", conflicts_with_all = ["kubeconfig", "context"])]
    pub sim: Option<String>,
    /// Faults to inject with --sim, for example latency=5ms,stall=1s@3s,429=0.1:1s,goaway=50 (see `sim --help`).
    #[arg(long, value_name = "FAULTS", requires = "sim", conflicts_with_all = SIM_CONFLICTS, hide_short_help = true)]
    pub sim_faults: Option<String>,
    /// Run against a new etcd and kube-apiserver on this machine.
    ///
    /// The programs are taken from DIR, or else from $KUBEBUILDER_ASSETS, the store of setup-envtest or $PATH.
    /// kube-controller-manager and kube-scheduler start too if they are in the same place. Each run gets a new control
    /// plane, which is discarded afterwards.
    #[arg(
        long,
        value_name = "DIR",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "",
        value_parser = OsStringValueParser::new().map(PathBuf::from),
        conflicts_with_all = ["kubeconfig", "context", "in_cluster", "server", "sim"]
    )]
    pub control_plane: Option<PathBuf>,
    /// Let the run modify and delete existing objects, without a question.
    ///
    /// Without this flag, such a run asks on a terminal, and otherwise exits with 2. --sim, --control-plane and kperf's
    /// commands never ask.
    #[arg(long, hide_short_help = true)]
    pub yes: bool,
    /// Use the context even if it matches a glob in $KPERF_PROTECTED_CONTEXTS (comma-separated).
    #[arg(long, hide_short_help = true)]
    pub allow_protected_context: bool,
}

impl TargetArgs {
    /// Returns true if a flag selects the target explicitly.
    pub fn is_explicit(&self) -> bool {
        self.kubeconfig.is_some()
            || self.context.is_some()
            || self.in_cluster
            || self.server.is_some()
            || self.sim.is_some()
            || self.control_plane.is_some()
    }

    /// Returns the selected target. Warns once if a token was passed on the command line.
    pub fn choice(&self, warnings: &WarningPrinter) -> anyhow::Result<TargetChoice> {
        if self.token.is_some() {
            warnings.warn(
                "--token is visible to other users in the process list; use --token-file or the KPERF_TOKEN environment variable instead",
            );
        }
        self.choice_with_env_token(std::env::var("KPERF_TOKEN").ok())
    }

    /// Applies a `--kubeconfig` that preceded the subcommand, as kperf allows. A `--kubeconfig` after the subcommand
    /// takes precedence. Clap does not detect conflicts between the flags of a command and those of its subcommand.
    pub fn set_default_kubeconfig(&mut self, kubeconfig: Option<PathBuf>) -> anyhow::Result<()> {
        if kubeconfig.is_none() || self.kubeconfig.is_some() {
            return Ok(());
        }
        for (flag, is_set) in [
            ("--in-cluster", self.in_cluster),
            ("--server", self.server.is_some()),
            ("--sim", self.sim.is_some()),
            ("--control-plane", self.control_plane.is_some()),
        ] {
            if is_set {
                bail!("--kubeconfig cannot be used with {flag}; remove one of the flags");
            }
        }
        self.kubeconfig = kubeconfig;
        Ok(())
    }

    /// Treats an empty `--kubeconfig` as `--in-cluster`, as kperf's runner does.
    pub fn treat_empty_kubeconfig_as_in_cluster(&mut self) {
        if self.kubeconfig.as_deref().is_some_and(is_empty) {
            self.kubeconfig = None;
            self.in_cluster = true;
        }
    }

    /// Returns the same target in the form that local runner processes need.
    pub fn for_local_runners(&self, warnings: &WarningPrinter) -> Result<LocalTarget, ExitError> {
        let choice = self.choice(warnings).or_exit(Exit::Usage)?;
        let mut arguments: Vec<OsString> = Vec::new();
        let paths = [
            ("--kubeconfig", &self.kubeconfig),
            ("--token-file", &self.token_file),
            ("--ca-file", &self.ca_file),
            ("--client-certificate", &self.client_certificate),
            ("--client-key", &self.client_key),
        ];
        for (flag, path) in paths {
            if let Some(path) = path {
                arguments.extend([flag.into(), path.clone().into()]);
            }
        }
        for (flag, text) in [("--context", &self.context), ("--server", &self.server)] {
            if let Some(text) = text {
                arguments.extend([flag.into(), text.into()]);
            }
        }
        for (flag, is_set) in [
            ("--in-cluster", self.in_cluster),
            ("--insecure-skip-tls-verify", self.insecure_skip_tls_verify),
            (ALLOW_PROTECTED_FLAG, self.allow_protected_context),
        ] {
            if is_set {
                arguments.push(flag.into());
            }
        }
        // Pass the token in the environment: other users can read a process's arguments, but not its environment.
        let token = self.token.iter();
        let environment = token.map(|token| ("KPERF_TOKEN", token.into())).collect();
        LocalTarget::new(choice, arguments, environment)
    }

    /// Like [`Self::choice`], with the value of `KPERF_TOKEN` as a parameter. Only `--server` uses that token.
    fn choice_with_env_token(&self, env_token: Option<String>) -> anyhow::Result<TargetChoice> {
        if self.kubeconfig.as_deref().is_some_and(is_empty) {
            bail!(
                "--kubeconfig is empty; specify a file, or use --in-cluster for the pod's service account"
            );
        }
        if let Some(objects) = &self.sim {
            let faults = self.sim_faults.as_deref().unwrap_or_default();
            let config = sim::parse_config(("--sim", objects), ("--sim-faults", faults))?;
            return Ok(TargetChoice::Sim(Box::new(config)));
        }
        if let Some(directory) = &self.control_plane {
            let directory = Some(directory.clone()).filter(|directory| !is_empty(directory));
            return Ok(TargetChoice::ControlPlane(Box::new(
                ControlPlaneChoice::new(directory),
            )));
        }
        Ok(TargetChoice::Cluster(ClusterChoice {
            source: self.source(env_token)?,
            is_implicit: !self.is_explicit(),
            allow_protected: self.allow_protected_context,
            consent: if self.yes {
                Consent::Given
            } else {
                Consent::Pending
            },
        }))
    }

    fn source(&self, env_token: Option<String>) -> anyhow::Result<TargetSource> {
        if let Some(url) = &self.server {
            return Ok(TargetSource::Server(ServerFlags {
                url: url.clone(),
                token: self.token.clone().or_else(|| {
                    env_token.filter(|token| self.token_file.is_none() && !token.is_empty())
                }),
                token_file: self.token_file.clone(),
                ca_file: self.ca_file.clone(),
                client_certificate: self.client_certificate.clone(),
                client_key: self.client_key.clone(),
                insecure_skip_tls_verify: self.insecure_skip_tls_verify,
            }));
        }
        if self.in_cluster {
            // Clap rejects `--in-cluster --context`, but does not know that an empty --kubeconfig also means
            // in-cluster.
            if let Some(context) = &self.context {
                let flag = kperf_text::flag("--context", context);
                bail!(
                    "{flag}: contexts are not supported with the pod's service account; specify a kubeconfig file with --kubeconfig"
                );
            }
            return Ok(TargetSource::InCluster);
        }
        Ok(kperf_cluster::detect(
            self.kubeconfig.clone(),
            self.context.clone(),
        )?)
    }
}

fn is_empty(path: &Path) -> bool {
    path.as_os_str().is_empty()
}

#[cfg(test)]
mod tests;
