use super::*;

#[test]
fn rejects_special_and_oversized_files() {
    let directory = tempfile::tempdir().unwrap();
    let pipe = directory.path().join("pipe");
    let status = std::process::Command::new("mkfifo").arg(&pipe).status();
    assert!(status.unwrap().success());
    for (path, expected) in [
        (pipe.as_path(), "not a regular file"),
        (Path::new("/dev/zero"), "not a regular file"),
        (directory.path(), "not a regular file"),
    ] {
        let message = read(path, 1 << 20).unwrap_err().to_string();
        assert!(message.contains(expected), "{message}");
    }
    let file = directory.path().join("file");
    std::fs::write(&file, "ab").unwrap();
    assert_eq!(read(&file, 2).unwrap(), b"ab");
    assert!(read(&file, 1).is_err());
}
