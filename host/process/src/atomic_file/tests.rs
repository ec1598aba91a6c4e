use std::os::unix::fs::symlink;

use super::*;

fn entries(directory: &Path) -> Vec<String> {
    let mut names: Vec<String> = fs::read_dir(directory)
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .collect();
    names.sort();
    names
}

#[test]
fn replace_overwrites_symlink_not_its_target() {
    let root = tempfile::tempdir().unwrap();
    let (real, link) = (root.path().join("real"), root.path().join("link"));
    fs::write(&real, "old").unwrap();
    for link_target in [&real, &root.path().join("none")] {
        symlink(link_target, &link).unwrap();
        replace(&link, b"new").unwrap();
        assert_eq!(fs::read(&link).unwrap(), b"new");
        fs::remove_file(&link).unwrap();
    }
    assert_eq!(fs::read(&real).unwrap(), b"old");
    assert_eq!(entries(root.path()), ["real"]);
}

#[test]
fn private_files_have_mode_0600() {
    let root = tempfile::tempdir().unwrap();
    let path = root.path().join("sub/kubeconfig");
    write_private(&path, b"secret").unwrap();
    write_private(&path, b"secret 2").unwrap();
    assert_eq!(fs::read(&path).unwrap(), b"secret 2");
    assert_eq!(
        fs::metadata(&path).unwrap().permissions().mode() & 0o777,
        0o600
    );
}
