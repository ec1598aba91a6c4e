use std::{fs, os::unix::fs::symlink};

use super::*;

fn read(files: &Files, path: &str) -> Result<String, Failure> {
    files.read(path)
}

fn code(files: &Files, path: &str) -> String {
    read(files, path).unwrap_err().code
}

#[test]
fn only_what_lies_below_is_read() {
    let directory = tempfile::tempdir().unwrap();
    let base = directory.path().join("workload");
    fs::create_dir_all(base.join("templates")).unwrap();
    fs::write(base.join("templates/vmi.yaml"), "kind: VMI").unwrap();
    fs::write(directory.path().join("secret"), "s").unwrap();
    symlink(directory.path().join("secret"), base.join("out")).unwrap();
    symlink(base.join("templates"), base.join("in")).unwrap();
    fs::create_dir(base.join(".kube")).unwrap();
    fs::write(base.join(".kube/config"), "s").unwrap();
    symlink(base.join(".kube"), base.join("kube")).unwrap();
    symlink("/no/such/file", base.join("nowhere")).unwrap();
    symlink("..", base.join("above")).unwrap();
    fs::write(base.join("binary"), [0xc3, 0x28]).unwrap();
    fs::write(base.join("large"), vec![b'a'; (MAX_BYTES + 1) as usize]).unwrap();

    let below = Files::new(Some(&base), None, true);
    assert_eq!(read(&below, "templates/vmi.yaml").unwrap(), "kind: VMI");
    assert_eq!(read(&below, "./in/vmi.yaml").unwrap(), "kind: VMI");
    for (path, expected) in [
        ("", "denied"),
        ("../secret", "denied"),
        ("templates/../../secret", "denied"),
        ("/etc/passwd", "denied"),
        ("out", "denied"),
        ("nowhere", "denied"),
        ("above/secret", "denied"),
        ("above/none", "denied"),
        (".kube/config", "denied"),
        (".kube/none", "denied"),
        (".none/config", "denied"),
        ("kube/config", "denied"),
        ("kube/none", "denied"),
        ("none.yaml", "not-found"),
        ("templates", "invalid"),
        ("binary", "invalid"),
        ("large", "too-large"),
        ("a\0b", "invalid"),
    ] {
        assert_eq!(code(&below, path), expected, "{path:?}");
    }
}

#[test]
fn a_stranger_reads_what_the_user_chose() {
    let directory = tempfile::tempdir().unwrap();
    let folder = directory.path();
    let config = folder.join("config.yaml");
    fs::write(&config, "a: 1").unwrap();
    fs::write(folder.join("beside.yaml"), "b: 1").unwrap();

    for config in [None, Some(&*config)] {
        let stranger = Files::new(None, config, false);
        for path in ["config.yaml", "beside.yaml", "none.yaml", "Cargo.toml"] {
            let denied = read(&stranger, path).unwrap_err();
            assert_eq!(denied.code, "denied", "{path}");
            assert!(denied.message.contains("--files DIR"), "{}", denied.message);
        }
    }
    for files in [
        Files::new(None, Some(&config), true),
        Files::new(Some(folder), None, false),
    ] {
        assert_eq!(read(&files, "beside.yaml").unwrap(), "b: 1");
    }
    for config in [None, Some(Path::new("a.yaml"))] {
        let files = Files::new(None, config, true);
        assert_eq!(files.folder("a").unwrap(), Path::new("."));
        // The load of an untrusted benchmark gets no wider access, even if its plugin is built in.
        let of_load = files.for_plugin(false).for_plugin(true);
        assert!(of_load.folder("a").is_err());
    }
}

/// The error is the same whether or not the outside file exists.
#[test]
fn a_strangers_load_names_plugins_below_the_folder() {
    let directory = tempfile::tempdir().unwrap();
    let base = directory.path().join("given");
    fs::create_dir(&base).unwrap();
    for file in ["given/own.wasm", "secret"] {
        fs::write(directory.path().join(file), "").unwrap();
    }
    let stranger = Files::new(Some(&base), None, false);
    let check = |name: &str| {
        let path = stranger.place_of_load().with_file_name("").join(name);
        let message = stranger
            .check_plugin(&path)
            .err()
            .map(|error| error.message);
        message.map(|message| message.replace("secret", "FILE").replace("none", "FILE"))
    };
    assert_eq!(check("own.wasm"), None);
    assert_eq!(check(base.join("own.wasm").to_str().unwrap()), None);
    let above = directory.path().display();
    for folder in [
        "..".to_owned(),
        above.to_string(),
        format!("{above}/given/.."),
    ] {
        let there = check(&format!("{folder}/secret"));
        assert!(
            there.as_ref().unwrap().contains("only files below"),
            "{there:?}"
        );
        assert_eq!(there, check(&format!("{folder}/none")));
    }
    assert!(stranger.check_name("stale_list").is_ok());
    // A file in the working directory.
    let there = stranger.check_name("Cargo.toml").unwrap_err().message;
    let not = stranger.check_name("Cargo.none").unwrap_err().message;
    assert_eq!(there, not.replace("none", "toml"));
}

fn read_all(files: &Files, path: &str) -> Result<Vec<u8>, io::Error> {
    let mut bytes = Vec::new();
    let opened = files
        .open(path)
        .map_err(|error| io::Error::other(error.code));
    opened?.read_to_end(&mut bytes)?;
    Ok(bytes)
}

#[test]
fn a_long_file_is_opened_by_the_same_rules() {
    let directory = tempfile::tempdir().unwrap();
    let folder = directory.path();
    let mut compressed = flate2::write::GzEncoder::new(Vec::new(), Default::default());
    std::io::Write::write_all(&mut compressed, b"a line").unwrap();
    fs::write(folder.join("log.gz"), compressed.finish().unwrap()).unwrap();
    fs::write(folder.join("log"), b"\xffa line").unwrap();
    let bundled = Files::new(Some(folder), None, true);
    for files in [&bundled, &bundled.for_plugin(false)] {
        assert_eq!(read_all(files, "log.gz").unwrap(), b"a line");
        assert_eq!(read_all(files, "log").unwrap(), b"\xffa line");
        for (path, code) in [("../a", "denied"), ("a", "not-found")] {
            assert_eq!(read_all(files, path).unwrap_err().to_string(), code);
        }
    }
    let none = Files::none().open("log").map(drop).unwrap_err();
    assert!(none.message.contains("runners"), "{}", none.message);
}

#[test]
fn credentials_of_the_run_are_not_for_strangers() {
    let directory = tempfile::tempdir().unwrap();
    let folder = directory.path();
    let write = |name: &str, text: &str| fs::write(folder.join(name), text).unwrap();
    write("token", "0 GET /any");
    write("copy.sh", "curl -H 'Authorization: Bearer t0k3n-of-files'");
    write("vmi.yaml", "kind: VMI\nusers: 3");
    secrets::note_file("the token file", &folder.join("token"));
    secrets::note("the token", "t0k3n-of-files");
    fs::hard_link(folder.join("token"), folder.join("hard")).unwrap();
    symlink(folder.join("token"), folder.join("soft")).unwrap();
    let stranger = Files::new(Some(folder), None, false);
    assert_eq!(stranger.read("vmi.yaml").unwrap(), "kind: VMI\nusers: 3");
    for name in ["token", "hard", "soft", "copy.sh"] {
        let denied = stranger.read(name).unwrap_err();
        assert_eq!(denied.code, "denied", "{name}");
        let says = format!("`{name}` contains credentials");
        assert!(denied.message.starts_with(&says), "{}", denied.message);
        // The benchmark's loads get no wider access.
        assert!(read_all(&stranger.for_plugin(true), name).is_err());
        // A built-in plugin only reads the files that the user named.
        assert!(Files::new(Some(folder), None, true).read(name).is_ok());
    }
}

#[test]
fn what_is_no_ordinary_file_is_not_waited_for() {
    let directory = tempfile::tempdir().unwrap();
    let pipe = directory.path().join("pipe");
    let made = std::process::Command::new("mkfifo").arg(&pipe).status();
    assert!(made.unwrap().success());
    let below = Files::new(Some(directory.path()), None, false);
    assert_eq!(code(&below, "pipe"), "invalid");
    if Path::new("/proc/kmsg").exists() {
        let proc = Files::new(Some(Path::new("/proc")), None, false);
        // The file is empty, or the user lacks permission to open it.
        assert!(read(&proc, "kmsg").map_or(true, |text| text.is_empty()));
    }
}
