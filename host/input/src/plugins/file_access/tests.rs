use std::{fs, os::unix::fs::symlink, sync::Arc};

use kperf_runtime::{Compiler, Digests, Runtime, RuntimeConfig};

use super::*;

fn file_access(directory: Option<&Path>, config: Option<&Path>) -> FileAccess {
    FileAccess::new(&PluginLoader::default(), directory, config)
}

fn builtin_plugin() -> Arc<Plugin> {
    let builtin = kperf_plugins::find("watch").unwrap();
    let digests = Digests {
        sha256: builtin.sha256.to_owned(),
        code_sha256: builtin.code_sha256.to_owned(),
    };
    let runtime = Runtime::new(RuntimeConfig::default()).unwrap();
    let (outline, wasm) = (builtin.outline(), || builtin.wasm());
    runtime
        .load_builtin(builtin.name, &outline, &wasm, digests, Compiler::Baseline)
        .unwrap()
}

fn read(files: &FileAccess, path: &str) -> Result<String, Failure> {
    files.read(path)
}

fn code(files: &FileAccess, path: &str) -> String {
    read(files, path).unwrap_err().code
}

#[test]
fn reads_only_non_hidden_files_inside_allowed_directory() {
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

    let files = file_access(Some(&base), None);
    assert_eq!(read(&files, "templates/vmi.yaml").unwrap(), "kind: VMI");
    assert_eq!(read(&files, "./in/vmi.yaml").unwrap(), "kind: VMI");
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
        assert_eq!(code(&files, path), expected, "{path:?}");
    }
}

#[test]
fn untrusted_plugin_cannot_read_files_without_files_flag() {
    let directory = tempfile::tempdir().unwrap();
    let root = directory.path();
    let config = root.join("config.yaml");
    fs::write(&config, "a: 1").unwrap();
    fs::write(root.join("beside.yaml"), "b: 1").unwrap();

    for config in [None, Some(&*config)] {
        let untrusted = file_access(None, config).untrusted();
        for path in ["config.yaml", "beside.yaml", "none.yaml", "Cargo.toml"] {
            let denied = read(&untrusted, path).unwrap_err();
            assert_eq!(denied.code, "denied", "{path}");
            assert!(denied.message.contains("--files DIR"), "{}", denied.message);
        }
    }
    for files in [
        file_access(None, Some(&config)),
        file_access(Some(root), None).untrusted(),
    ] {
        assert_eq!(read(&files, "beside.yaml").unwrap(), "b: 1");
    }
    for config in [None, Some(Path::new("a.yaml"))] {
        let files = file_access(None, config);
        assert_eq!(files.root("a").unwrap(), Path::new("."));
        // The load of an untrusted benchmark gets no wider access, even if its plugin is built in.
        let load_access = files.untrusted().for_plugin(&builtin_plugin());
        assert!(load_access.root("a").is_err());
    }
}

/// The error is the same whether or not the outside file exists.
#[test]
fn untrusted_benchmark_loads_plugins_only_from_allowed_directory() {
    let directory = tempfile::tempdir().unwrap();
    let base = directory.path().join("given");
    fs::create_dir(&base).unwrap();
    for file in ["given/own.wasm", "secret"] {
        fs::write(directory.path().join(file), "").unwrap();
    }
    let untrusted = file_access(Some(&base), None).untrusted();
    let check = |name: &str| {
        let path = untrusted.load_profile_path().with_file_name("").join(name);
        let message = untrusted
            .check_plugin(&path)
            .err()
            .map(|error| error.message);
        message.map(|message| message.replace("secret", "FILE").replace("none", "FILE"))
    };
    assert_eq!(check("own.wasm"), None);
    assert_eq!(check(base.join("own.wasm").to_str().unwrap()), None);
    let parent = directory.path().display();
    for outside in [
        "..".to_owned(),
        parent.to_string(),
        format!("{parent}/given/.."),
    ] {
        let existing = check(&format!("{outside}/secret"));
        assert!(
            existing.as_ref().unwrap().contains("only files below"),
            "{existing:?}"
        );
        assert_eq!(existing, check(&format!("{outside}/none")));
    }
    assert!(untrusted.check_name("stale_list").is_ok());
    // A file in the working directory.
    let existing = untrusted.check_name("Cargo.toml").unwrap_err().message;
    let missing = untrusted.check_name("Cargo.none").unwrap_err().message;
    assert_eq!(existing, missing.replace("none", "toml"));
}

fn read_all(files: &FileAccess, path: &str) -> Result<Vec<u8>, io::Error> {
    let mut bytes = Vec::new();
    let opened = files
        .open(path)
        .map_err(|error| io::Error::other(error.code));
    opened?.read_to_end(&mut bytes)?;
    Ok(bytes)
}

#[test]
fn streamed_files_are_decompressed_and_subject_to_access_rules() {
    let directory = tempfile::tempdir().unwrap();
    let root = directory.path();
    let mut compressed = flate2::write::GzEncoder::new(Vec::new(), Default::default());
    std::io::Write::write_all(&mut compressed, b"a line").unwrap();
    fs::write(root.join("log.gz"), compressed.finish().unwrap()).unwrap();
    fs::write(root.join("log"), b"\xffa line").unwrap();
    let builtin = file_access(Some(root), None);
    for files in [&builtin, &builtin.clone().untrusted()] {
        assert_eq!(read_all(files, "log.gz").unwrap(), b"a line");
        assert_eq!(read_all(files, "log").unwrap(), b"\xffa line");
        for (path, code) in [("../a", "denied"), ("a", "not-found")] {
            assert_eq!(read_all(files, path).unwrap_err().to_string(), code);
        }
    }
    let error = FileAccess::none().open("log").map(drop).unwrap_err();
    assert!(error.message.contains("runners"), "{}", error.message);
}

#[test]
fn denies_run_credentials_to_untrusted_plugins() {
    let directory = tempfile::tempdir().unwrap();
    let root = directory.path();
    let write = |name: &str, text: &str| fs::write(root.join(name), text).unwrap();
    write("token", "0 GET /any");
    write("copy.sh", "curl -H 'Authorization: Bearer t0k3n-of-files'");
    write("vmi.yaml", "kind: VMI\nusers: 3");
    known_credentials::register_file("the token file", &root.join("token"));
    known_credentials::register("the token", "t0k3n-of-files");
    fs::hard_link(root.join("token"), root.join("hard")).unwrap();
    symlink(root.join("token"), root.join("soft")).unwrap();
    let untrusted = file_access(Some(root), None).untrusted();
    assert_eq!(untrusted.read("vmi.yaml").unwrap(), "kind: VMI\nusers: 3");
    for name in ["token", "hard", "soft", "copy.sh"] {
        let denied = untrusted.read(name).unwrap_err();
        assert_eq!(denied.code, "denied", "{name}");
        let expected = format!("`{name}` contains credentials");
        assert!(denied.message.starts_with(&expected), "{}", denied.message);
        // The benchmark's loads get no wider access.
        assert!(read_all(&untrusted.for_plugin(&builtin_plugin()), name).is_err());
        // A built-in plugin only reads the files that the user named.
        assert!(file_access(Some(root), None).read(name).is_ok());
    }
}

#[test]
fn does_not_block_on_special_files() {
    let directory = tempfile::tempdir().unwrap();
    let pipe = directory.path().join("pipe");
    let status = std::process::Command::new("mkfifo").arg(&pipe).status();
    assert!(status.unwrap().success());
    let files = file_access(Some(directory.path()), None).untrusted();
    assert_eq!(code(&files, "pipe"), "invalid");
    if cfg!(target_os = "linux") {
        let proc = file_access(Some(Path::new("/proc")), None).untrusted();
        // The file is empty, or the user lacks permission to open it.
        assert!(read(&proc, "kmsg").map_or(true, |text| text.is_empty()));
    }
}
