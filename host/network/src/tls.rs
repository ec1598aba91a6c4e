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

const AUTHORITY: &str = "ca.pem";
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
        let failed = |reason: String| NetworkError::Certificates {
            path: directory.to_owned(),
            reason,
        };
        let pems = make().map_err(|error| failed(error.to_string()))?;
        fs::create_dir_all(directory).map_err(|error| failed(error.to_string()))?;
        for (name, pem) in pems {
            write_owner_only(&directory.join(&name), &pem)
                .map_err(|error| failed(format!("{name}: {error}")))?;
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

    fn identity(&self, of: &str) -> Result<Identity, NetworkError> {
        let certificate = self.read(&format!("{of}.pem"))?;
        Ok(Identity::from_pem(
            certificate,
            self.read(&format!("{of}.key"))?,
        ))
    }

    pub(crate) fn server(&self) -> Result<ServerTlsConfig, NetworkError> {
        Ok(ServerTlsConfig::new()
            .identity(self.identity(ORCHESTRATOR)?)
            .client_ca_root(Certificate::from_pem(self.read(AUTHORITY)?)))
    }

    pub(crate) fn client(&self) -> Result<ClientTlsConfig, NetworkError> {
        Ok(ClientTlsConfig::new()
            .identity(self.identity(WORKER)?)
            .ca_certificate(Certificate::from_pem(self.read(AUTHORITY)?))
            .domain_name(SERVER_NAME))
    }
}

fn make() -> Result<Vec<(String, String)>, rcgen::Error> {
    let key = KeyPair::generate()?;
    let mut authority = CertificateParams::new(Vec::new())?;
    authority
        .distinguished_name
        .push(DnType::CommonName, "kperf network run");
    authority.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    authority.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    let certificate = authority.self_signed(&key)?;
    let issuer = Issuer::new(authority, key);
    let mut pems = vec![(AUTHORITY.to_owned(), certificate.pem())];
    for (name, names, usage) in [
        (
            ORCHESTRATOR,
            vec![SERVER_NAME.to_owned()],
            ExtendedKeyUsagePurpose::ServerAuth,
        ),
        (WORKER, Vec::new(), ExtendedKeyUsagePurpose::ClientAuth),
    ] {
        let key = KeyPair::generate()?;
        let mut params = CertificateParams::new(names)?;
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
