use std::os::unix::fs::{FileTypeExt as _, PermissionsExt as _, symlink};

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
fn finish_creates_file_and_parent_directories() {
    let root = tempfile::tempdir().unwrap();
    let path = root.path().join("a/b/report.json");
    let mut file = Box::new(OutputFile::create(&path, &Arc::default()).unwrap());
    file.write(b"one ").unwrap();
    file.write(b"two").unwrap();
    assert!(!path.exists());
    file.finish().unwrap();
    assert_eq!(fs::read(&path).unwrap(), b"one two");
    assert_eq!(entries(&root.path().join("a/b")), ["report.json"]);
    let mode = fs::metadata(root.path().join("a"))
        .unwrap()
        .permissions()
        .mode();
    assert_eq!(mode & 0o777 & !0o750, 0, "no more than 0750");
}

#[test]
fn unfinished_write_keeps_old_file() {
    let root = tempfile::tempdir().unwrap();
    let path = root.path().join("report.json");
    fs::write(&path, "old").unwrap();
    let mut file = OutputFile::create(&path, &Arc::default()).unwrap();
    file.write(b"half of the new").unwrap();
    drop(file);
    assert_eq!(entries(root.path()), ["report.json"]);
    assert_eq!(fs::read(&path).unwrap(), b"old");
}

#[test]
fn preserves_symlink_and_file_mode() {
    let root = tempfile::tempdir().unwrap();
    let (real, link) = (root.path().join("real"), root.path().join("link"));
    fs::write(&real, "old").unwrap();
    fs::set_permissions(&real, fs::Permissions::from_mode(0o640)).unwrap();
    symlink(&real, &link).unwrap();
    let mut file = Box::new(OutputFile::create(&link, &Arc::default()).unwrap());
    file.write(b"new").unwrap();
    file.finish().unwrap();
    assert!(
        fs::symlink_metadata(&link)
            .unwrap()
            .file_type()
            .is_symlink()
    );
    assert_eq!(fs::read(&real).unwrap(), b"new");
    assert_eq!(
        fs::metadata(&real).unwrap().permissions().mode() & 0o777,
        0o640
    );
}

#[test]
fn writes_to_device_without_replacing_it() {
    let mut file = Box::new(OutputFile::create(Path::new("/dev/null"), &Arc::default()).unwrap());
    file.write(b"gone").unwrap();
    file.finish().unwrap();
    assert!(
        fs::metadata("/dev/null")
            .unwrap()
            .file_type()
            .is_char_device()
    );
}

#[test]
fn error_names_unwritable_path() {
    let root = tempfile::tempdir().unwrap();
    fs::write(root.path().join("file"), "").unwrap();
    for path in [
        root.path().to_owned(),
        root.path().join("file/below"),
        PathBuf::from(".."),
    ] {
        let failure = OutputFile::create(&path, &Arc::default()).err().unwrap();
        assert_eq!(failure.code, "io");
        assert!(
            failure.message.contains(path.to_str().unwrap()),
            "{}",
            failure.message
        );
    }
}
