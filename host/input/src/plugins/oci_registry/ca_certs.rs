//! Private CA certificates of registries, from the locations that docker and podman use: `certs.d/HOST/*.crt`.

use std::path::{Path, PathBuf};

use rustls_pki_types::{CertificateDer, pem::PemObject as _};

const SYSTEM_DIRS: [&str; 2] = ["/etc/containers/certs.d", "/etc/docker/certs.d"];
const USER_DIRS: [&str; 2] = [".config/containers/certs.d", ".docker/certs.d"];

/// Loads the CA certificates to trust for a registry, in addition to the system's.
pub(super) fn load(host: &str) -> Result<Vec<CertificateDer<'static>>, String> {
    let home = std::env::home_dir().unwrap_or_default();
    let user_dirs = USER_DIRS.iter().map(|directory| home.join(directory));
    let directories = SYSTEM_DIRS.iter().map(PathBuf::from).chain(user_dirs);
    let mut certificates = Vec::new();
    for directory in directories {
        read_directory(&directory.join(host), &mut certificates)?;
    }
    Ok(certificates)
}

fn read_directory(
    directory: &Path,
    loaded: &mut Vec<CertificateDer<'static>>,
) -> Result<(), String> {
    let Ok(files) = directory.read_dir() else {
        return Ok(());
    };
    for file in files.flatten().map(|file| file.path()) {
        // `.cert` and `.key` files are client certificates and keys.
        if file.extension().is_some_and(|extension| extension == "crt") {
            let certificates: Vec<_> = CertificateDer::pem_file_iter(&file)
                .and_then(Iterator::collect)
                .map_err(|error| format!("{}: {error}", file.display()))?;
            loaded.extend(certificates);
        }
    }
    Ok(())
}
