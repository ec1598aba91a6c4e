//! The directory of a running control plane: keys, certificates, kubeconfigs, data and logs.

use std::{
    hash::{BuildHasher as _, RandomState},
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use tempfile::TempDir;

use crate::{
    certificates::{CertificateAuthority, signing_key_pem},
    fake_kubevirt,
    kubeconfig::{Credentials, Target, write_private},
};

/// The files that the components use. They are deleted on drop.
pub(crate) struct Files {
    directory: TempDir,
    ca: CertificateAuthority,
    token: String,
}

impl Files {
    /// Creates the directory and all files that do not depend on a port.
    pub(crate) fn create(options: &crate::Options) -> anyhow::Result<Self> {
        let directory = tempfile::Builder::new()
            .prefix("kperf-control-plane-")
            .tempdir()
            .context("cannot create a temporary directory")?;
        let files = Self {
            directory,
            ca: CertificateAuthority::new()?,
            token: random_token(),
        };
        let server = files.ca.issue_server()?;
        let mut stages = include_str!("stages.yaml")
            .replace("POD_LOG", &files.pod_log().display().to_string())
            .replace(
                "POD_START_MS",
                &options.pod_start_delay.as_millis().to_string(),
            );
        if options.local_exec {
            stages.push_str(
                "---\n{apiVersion: kwok.x-k8s.io/v1alpha1, kind: ClusterExec, metadata: {name: all}, spec: {execs: [local: {}]}}\n",
            );
        }
        if options.kubevirt {
            stages.push_str("---\n");
            stages.push_str(fake_kubevirt::STAGES);
        }
        let pod_log: String = (0..200)
            .map(|line| {
                format!("2026-01-01T00:00:00.{line:09}Z stdout F line {line} of a virtual pod\n")
            })
            .collect();
        let (service_account_key, service_account_public_key) = signing_key_pem()?;
        for (path, text) in [
            (files.ca(), files.ca.certificate_pem()),
            (files.server_certificate(), &server.certificate_pem),
            (files.server_key(), &server.key_pem),
            (files.service_account_key(), &service_account_key),
            (
                files.service_account_public_key(),
                &service_account_public_key,
            ),
            (files.stages(), &stages),
            (files.pod_log(), &pod_log),
            (
                files.tokens(),
                &format!("{},kperf-token,kperf-token,system:masters\n", files.token),
            ),
        ] {
            write_private(&path, text)?;
        }
        Ok(files)
    }

    pub(crate) fn directory(&self) -> &Path {
        self.directory.path()
    }

    fn file(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    pub(crate) fn ca(&self) -> PathBuf {
        self.file("ca.crt")
    }

    pub(crate) fn server_certificate(&self) -> PathBuf {
        self.file("server.crt")
    }

    pub(crate) fn server_key(&self) -> PathBuf {
        self.file("server.key")
    }

    pub(crate) fn service_account_key(&self) -> PathBuf {
        self.file("service-account.key")
    }

    pub(crate) fn service_account_public_key(&self) -> PathBuf {
        self.file("service-account.pub")
    }

    pub(crate) fn tokens(&self) -> PathBuf {
        self.file("tokens.csv")
    }

    /// The log file that every container of a virtual pod serves.
    fn pod_log(&self) -> PathBuf {
        self.file("pod.log")
    }

    pub(crate) fn stages(&self) -> PathBuf {
        self.file("stages.yaml")
    }

    /// The path of a user's kubeconfig, which [`Self::write_kubeconfig`] writes.
    pub(crate) fn kubeconfig(&self, user: &str) -> PathBuf {
        self.file(&format!("{}.kubeconfig", user.replace(['/', ':'], "-")))
    }

    /// An admin bearer token.
    pub(crate) fn token(&self) -> &str {
        &self.token
    }

    /// Connection settings for a user, with a new client certificate.
    pub(crate) fn target(&self, url: &str, user: &str, groups: &[&str]) -> anyhow::Result<Target> {
        Ok(Target {
            url: url.to_owned(),
            ca_pem: self.ca.certificate_pem().to_owned(),
            credentials: Credentials::Certificate(self.ca.issue_client(user, groups)?),
        })
    }

    /// Connection settings with the admin token.
    pub(crate) fn token_target(&self, url: &str) -> Target {
        Target {
            url: url.to_owned(),
            ca_pem: self.ca.certificate_pem().to_owned(),
            credentials: Credentials::Token(self.token.clone()),
        }
    }

    /// Writes a user's kubeconfig with a new client certificate.
    pub(crate) fn write_kubeconfig(
        &self,
        url: &str,
        user: &str,
        groups: &[&str],
    ) -> anyhow::Result<PathBuf> {
        let path = self.kubeconfig(user);
        self.target(url, user, groups)?.write(&path)?;
        Ok(path)
    }
}

/// Generates a token that is random enough for a server that listens only on loopback.
fn random_token() -> String {
    let random = RandomState::new();
    format!("{:016x}{:016x}", random.hash_one(0), random.hash_one(1))
}
