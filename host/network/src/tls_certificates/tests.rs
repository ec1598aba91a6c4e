use std::os::unix::fs::PermissionsExt;

use super::*;

#[test]
fn certificates_have_mode_0600_and_are_unique_per_run() {
    let directory = tempfile::tempdir().unwrap();
    let create_and_read = || {
        RunCertificates::create(directory.path()).unwrap();
        let mut files: Vec<_> = fs::read_dir(directory.path())
            .unwrap()
            .map(|entry| {
                let entry = entry.unwrap();
                let mode = entry.metadata().unwrap().permissions().mode() & 0o777;
                (entry.file_name(), mode, fs::read(entry.path()).unwrap())
            })
            .collect();
        files.sort();
        files
    };
    let first = create_and_read();
    assert_eq!(first.len(), 5);
    assert!(first.iter().all(|(_, mode, _)| *mode == 0o600));
    let second = create_and_read();
    assert!(first.iter().zip(&second).all(|(a, b)| a.2 != b.2));
}

#[test]
fn missing_certificate_error_names_the_file() {
    let directory = tempfile::tempdir().unwrap();
    let error = RunCertificates::in_directory(directory.path())
        .server_config()
        .unwrap_err();
    assert!(error.to_string().contains("orchestrator.pem"), "{error}");
}
