//! Private CA certificates of registries, from the locations that docker and podman use: `certs.d/HOST/*.crt`.

use std::path::{Path, PathBuf};

use rustls_pki_types::{CertificateDer, pem::PemObject as _};

const OF_THE_MACHINE: [&str; 2] = ["/etc/containers/certs.d", "/etc/docker/certs.d"];
const OF_THE_USER: [&str; 2] = [".config/containers/certs.d", ".docker/certs.d"];

/// Loads the CA certificates to trust for a registry, in addition to the system's.
pub(super) fn of(host: &str) -> Result<Vec<CertificateDer<'static>>, String> {
    let home = std::env::home_dir().unwrap_or_default();
    let of_the_user = OF_THE_USER.iter().map(|folder| home.join(folder));
    let folders = OF_THE_MACHINE.iter().map(PathBuf::from).chain(of_the_user);
    let mut found = Vec::new();
    for folder in folders {
        read(&folder.join(host), &mut found)?;
    }
    Ok(found)
}

fn read(folder: &Path, found: &mut Vec<CertificateDer<'static>>) -> Result<(), String> {
    let Ok(files) = folder.read_dir() else {
        return Ok(());
    };
    for file in files.flatten().map(|file| file.path()) {
        // `.cert` and `.key` files are client certificates and keys.
        if file.extension().is_some_and(|end| end == "crt") {
            let certificates = CertificateDer::pem_file_iter(&file).and_then(Iterator::collect);
            let certificates: Vec<_> =
                certificates.map_err(|error| format!("{}: {error}", file.display()))?;
            found.extend(certificates);
        }
    }
    Ok(())
}
