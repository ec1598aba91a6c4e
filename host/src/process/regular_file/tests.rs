use super::*;

#[test]
fn nothing_that_has_no_end_is_read() {
    let folder = tempfile::tempdir().unwrap();
    let pipe = folder.path().join("pipe");
    let made = std::process::Command::new("mkfifo").arg(&pipe).status();
    assert!(made.unwrap().success());
    for (path, says) in [
        (pipe.as_path(), "not a regular file"),
        (Path::new("/dev/zero"), "not a regular file"),
        (folder.path(), "not a regular file"),
    ] {
        let refused = read(path, 1 << 20).unwrap_err().to_string();
        assert!(refused.contains(says), "{refused}");
    }
    let file = folder.path().join("file");
    std::fs::write(&file, "ab").unwrap();
    assert_eq!(read(&file, 2).unwrap(), b"ab");
    assert!(read(&file, 1).is_err());
}
