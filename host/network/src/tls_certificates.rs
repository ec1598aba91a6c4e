//! Creates the certificates for a single run: a CA, a certificate for the orchestrator, and a certificate that all
//! workers share. Both sides reject peers without a certificate of the same run.
//!
//! The CA signs only these two certificates, and only one of them is valid for a server, so the orchestrator's
//! certificate can have a fixed name. Workers verify that name whatever address they use: a DNS name in the cluster, an
//! IP address or a forwarded port.

use std::{
    fs,
    io::Write,
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
};

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose,
};
use tonic::transport::{Certificate, ClientTlsConfig, Identity, ServerTlsConfig};

use crate::error::NetworkError;

const CA_FILE: &str = "ca.pem";
const ORCHESTRATOR: &str = "orchestrator";
/// The name in the orchestrator's certificate. It is only compared, and never resolved.
const SERVER_NAME: &str = "orchestrator.kperf-host";
const WORKER: &str = "worker";

/// A directory with the certificates of a run: `ca.pem`, `orchestrator.pem`, `orchestrator.key`, `worker.pem`,
/// `worker.key`. A worker needs `ca.pem`, `worker.pem` and `worker.key`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RunCertificates {
    directory: PathBuf,
}

impl RunCertificates {
    /// Creates the certificates of a run. The CA's key is discarded, so no further certificate can be signed.
    pub fn create(directory: &Path) -> Result<Self, NetworkError> {
        let certificate_error = |reason: String| NetworkError::Certificates {
            path: directory.to_owned(),
            reason,
        };
        let pems = generate_pems().map_err(|error| certificate_error(error.to_string()))?;
        fs::create_dir_all(directory).map_err(|error| certificate_error(error.to_string()))?;
        for (name, pem) in pems {
            write_owner_only(&directory.join(&name), &pem)
                .map_err(|error| certificate_error(format!("{name}: {error}")))?;
        }
        Ok(Self::in_directory(directory))
    }

    /// Uses existing certificates. The files are read when they are needed.
    pub fn in_directory(directory: &Path) -> Self {
        Self {
            directory: directory.to_owned(),
        }
    }

    pub fn directory(&self) -> &Path {
        &self.directory
    }

    fn read(&self, name: &str) -> Result<Vec<u8>, NetworkError> {
        let path = self.directory.join(name);
        fs::read(&path).map_err(|error| NetworkError::Certificates {
            path,
            reason: error.to_string(),
        })
    }

    fn identity(&self, role: &str) -> Result<Identity, NetworkError> {
        let certificate = self.read(&format!("{role}.pem"))?;
        Ok(Identity::from_pem(
            certificate,
            self.read(&format!("{role}.key"))?,
        ))
    }

    pub(crate) fn server_config(&self) -> Result<ServerTlsConfig, NetworkError> {
        Ok(ServerTlsConfig::new()
            .identity(self.identity(ORCHESTRATOR)?)
            .client_ca_root(Certificate::from_pem(self.read(CA_FILE)?)))
    }

    pub(crate) fn client_config(&self) -> Result<ClientTlsConfig, NetworkError> {
        Ok(ClientTlsConfig::new()
            .identity(self.identity(WORKER)?)
            .ca_certificate(Certificate::from_pem(self.read(CA_FILE)?))
            .domain_name(SERVER_NAME))
    }
}

fn generate_pems() -> Result<Vec<(String, String)>, rcgen::Error> {
    let key = KeyPair::generate()?;
    let mut ca_params = CertificateParams::new(Vec::new())?;
    ca_params
        .distinguished_name
        .push(DnType::CommonName, "kperf network run");
    ca_params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    ca_params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    let certificate = ca_params.self_signed(&key)?;
    let issuer = Issuer::new(ca_params, key);
    let mut pems = vec![(CA_FILE.to_owned(), certificate.pem())];
    for (name, subject_alt_names, usage) in [
        (
            ORCHESTRATOR,
            vec![SERVER_NAME.to_owned()],
            ExtendedKeyUsagePurpose::ServerAuth,
        ),
        (WORKER, Vec::new(), ExtendedKeyUsagePurpose::ClientAuth),
    ] {
        let key = KeyPair::generate()?;
        let mut params = CertificateParams::new(subject_alt_names)?;
        params.distinguished_name.push(DnType::CommonName, name);
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![usage];
        pems.push((
            format!("{name}.pem"),
            params.signed_by(&key, &issuer)?.pem(),
        ));
        pems.push((format!("{name}.key"), key.serialize_pem()));
    }
    Ok(pems)
}

fn write_owner_only(path: &Path, text: &str) -> std::io::Result<()> {
    // Delete an existing file first: it would keep its old permissions, whereas a new file gets mode 0600.
    match fs::remove_file(path) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    fs::OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(path)?
        .write_all(text.as_bytes())
}

#[cfg(test)]
mod tests;
