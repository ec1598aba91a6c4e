//! The images on every node.
//!
//! The two product images have the content of the release's Containerfile, but are built without a container tool or a
//! registry, and have fewer precompiled plugins. The fixture provides equivalents of the public images, which an
//! existing cluster pulls instead.

use std::{
    env,
    fs::{self, File},
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::Context as _;
use kperf_test_support::dirs::target_dir;
use kperf_tests::binary_under_test;
use serde_json::{Value, json};

use super::{fixture::script, run};

/// The default image of the release's Containerfile, with the binary under test.
pub(crate) const KPERF_HOST: &str = "localhost/kperf-host:test";
/// The `worker` image of the release's Containerfile, with iperf3 and qperf.
pub(crate) const WORKER: &str = "localhost/kperf-host-worker:test";
/// The worker image with an additional layer for nuttcp, as the user of a third-party tool plugin would build it.
pub(crate) const NUTTCP_WORKER: &str = "localhost/kperf-host-worker-nuttcp:test";
/// A component with known resource usage.
pub(crate) const PLANTED_COMPONENT: &str = "localhost/planted-component:test";
/// The default image of node pools.
pub(crate) const KWOK: &str = "registry.k8s.io/kwok/kwok:v0.7.0";
/// The default image of workload pods. It runs as user 65535.
pub(crate) const PAUSE: &str = "registry.k8s.io/pause:3.10";

const BINARY_PATH: &str = "/usr/local/bin/kperf-host";
const PRECOMPILED_PATH: &str = "/usr/local/lib/kperf-host";
const CA_BUNDLE_PATH: &str = "/etc/ssl/certs/ca-certificates.crt";
/// Without it, the dynamic loader misses libraries outside its default directories, such as those of another GCC.
const LIBRARY_CACHE_PATH: &str = "/etc/ld.so.cache";
/// The built-in plugins that the tests run in pods, one for each component. A pod compiles any other plugin on first use.
const POD_PLUGINS: [&str; 6] = [
    "iperf3_tcp",
    "json",
    "pod_startup_latency",
    "qperf_tcp",
    "request",
    "stale_get",
];
const USER_ID: u32 = 65532;
const WORKER_TOOLS: [&str; 2] = ["iperf3", "qperf"];
/// The worker image inherits this variable from Debian's image.
const DEBIAN_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// The OCI configuration of an image with this `PATH`.
fn image_config(path: &str) -> Value {
    json!({
        "Env": [format!("PATH={path}"), "HOME=/tmp", format!("KPERF_PRECOMPILED_DIR={PRECOMPILED_PATH}")],
        "User": format!("{USER_ID}:{USER_ID}"),
        "WorkingDir": "/tmp",
        "Entrypoint": ["kperf-host"],
    })
}

/// Returns an archive with all images from `localhost`. Test processes share it until one of the
/// executables changes.
pub(super) fn archive() -> anyhow::Result<PathBuf> {
    let cache = target_dir().join("test-images");
    fs::create_dir_all(&cache)?;
    let lock = File::create(cache.join("lock"))?;
    lock.lock()?;

    let (archive, stamp) = (cache.join("images.tar"), cache.join("stamp"));
    let mut version = String::new();
    for executable in [binary_under_test().to_owned(), env::current_exe()?] {
        let metadata = fs::metadata(executable)?;
        version += &format!("{}.{} ", metadata.mtime(), metadata.mtime_nsec());
    }
    if !archive.exists() || fs::read_to_string(&stamp).ok().as_ref() != Some(&version) {
        let staging = cache.join("staging");
        fs::remove_dir_all(&staging).ok();
        // Another process may still be reading the previous archive.
        fs::rename(build(&staging)?, &archive)?;
        fs::remove_dir_all(&staging)?;
        fs::write(&stamp, version)?;
    }
    Ok(archive)
}

/// Builds the archive in the new directory `staging`, and returns its path.
fn build(staging: &Path) -> anyhow::Result<PathBuf> {
    let [base, tools, nuttcp, home, images] =
        ["base", "tools", "nuttcp", "home", "images"].map(|name| staging.join(name));
    install_program(binary_under_test(), &base, BINARY_PATH)?;
    install_precompiled_plugins(&staging.join("precompiled"), &base)?;
    for path in [CA_BUNDLE_PATH, LIBRARY_CACHE_PATH] {
        if Path::new(path).exists() {
            install_file(Path::new(path), &base, path)?;
        }
    }
    for tool in WORKER_TOOLS {
        install_tool(tool, &tools)?;
    }
    install_tool("nuttcp", &nuttcp)?;
    fs::create_dir_all(home.join("tmp"))?;

    let layers = [(0, base), (USER_ID, home), (0, tools), (0, nuttcp)]
        .map(|(owner, root)| format!("{owner}:{}", root.display()));
    for (name, path, layers) in [
        (KPERF_HOST, "/usr/local/bin", &layers[..2]),
        (WORKER, DEBIAN_PATH, &layers[..3]),
        (NUTTCP_WORKER, DEBIAN_PATH, &layers[..]),
    ] {
        let config = image_config(path).to_string();
        run(script("image")
            .arg(&images)
            .args([name, &config])
            .args(layers))?;
    }
    add_planted_component(staging, &images)?;
    let archive = staging.join("images.tar");
    run(Command::new("tar")
        .arg("-C")
        .arg(&images)
        .arg("-cf")
        .arg(&archive)
        .arg("."))?;
    Ok(archive)
}

fn add_planted_component(staging: &Path, images: &Path) -> anyhow::Result<()> {
    fs::write(
        staging.join("main.go"),
        include_str!("../fixture/planted_component.go"),
    )?;
    // With the flags of `fixture/install`, Go reuses the compiled standard library.
    run(Command::new("go")
        .args(["build", "-trimpath", "-gcflags=all=-N -l -dwarf=false"])
        .args(["-ldflags=-s -w", "-o", "planted/component", "main.go"])
        .env("CGO_ENABLED", "0")
        .current_dir(staging))?;
    let config = json!({"Entrypoint": ["/component"], "User": USER_ID.to_string()});
    run(script("image")
        .arg(images)
        .args([PLANTED_COMPONENT, &config.to_string()])
        .arg(format!("0:{}", staging.join("planted").display())))?;
    Ok(())
}

/// Copies a file to the absolute path `destination` below `root`. `install` ignores the umask, which matters because
/// the host rejects precompiled code in a group-writable directory.
fn install_file(source: &Path, root: &Path, destination: &str) -> anyhow::Result<()> {
    let destination = root.join(destination.trim_start_matches('/'));
    run(Command::new("install")
        .arg("-D")
        .arg(source)
        .arg(destination))?;
    Ok(())
}

/// Copies a program and its shared libraries below `root`.
fn install_program(program: &Path, root: &Path, destination: &str) -> anyhow::Result<()> {
    install_file(program, root, destination)?;
    // ldd fails for a static program, and then lists no paths.
    let libraries = Command::new("ldd").arg(program).output()?.stdout;
    String::from_utf8(libraries)?
        .split_whitespace()
        .filter(|word| word.starts_with('/'))
        .try_for_each(|library| install_file(Path::new(library), root, library))
}

/// Copies a measurement tool from `PATH` to `/usr/bin` below `root`.
fn install_tool(tool: &str, root: &Path) -> anyhow::Result<()> {
    let program = env::split_paths(&env::var_os("PATH").unwrap_or_default())
        .map(|directory| directory.join(tool))
        .find(|program| program.is_file())
        .with_context(|| format!("`{tool}` is not installed, but a worker image needs it"))?;
    install_program(&program, root, &format!("/usr/bin/{tool}"))
}

/// Compiles [`POD_PLUGINS`] into the new directory `output`, and copies their code below `root`.
fn install_precompiled_plugins(output: &Path, root: &Path) -> anyhow::Result<()> {
    run(Command::new(binary_under_test())
        .args(["plugin", "compile", "--output"])
        .arg(output)
        .args(POD_PLUGINS)
        .env("KPERF_CACHE_DIR", "")
        .env("KPERF_PLUGIN_DIR", ""))?;
    for entry in fs::read_dir(output)? {
        let entry = entry?;
        let destination = format!("{PRECOMPILED_PATH}/{}", entry.file_name().display());
        install_file(&entry.path(), root, &destination)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONTAINERFILE: &str = include_str!("../../../.github/release/Containerfile");

    /// The parts of a Containerfile stage that reach the image.
    #[derive(Default)]
    struct Stage {
        config: Value,
        copied: Vec<String>,
        commands: String,
    }

    fn parse_stage(name: &str, inherited_env: &[String]) -> Stage {
        let text = CONTAINERFILE.replace("\\\n", "");
        let header = format!(" AS {name}");
        let instructions = text
            .lines()
            .skip_while(|line| !line.ends_with(&header))
            .skip(1)
            .take_while(|line| !line.starts_with("FROM "))
            .filter(|line| !line.starts_with('#'))
            .filter_map(|line| line.split_once(' '));
        let mut stage = Stage::default();
        let mut env = inherited_env.to_vec();
        for (instruction, value) in instructions {
            match instruction {
                "ENV" => env.extend(value.split(' ').map(str::to_owned)),
                "USER" => stage.config["User"] = json!(value),
                "WORKDIR" => stage.config["WorkingDir"] = json!(value),
                "ENTRYPOINT" => stage.config["Entrypoint"] = serde_json::from_str(value).unwrap(),
                "COPY" => stage
                    .copied
                    .extend(value.rsplit(' ').next().map(str::to_owned)),
                "RUN" => stage.commands += value,
                "ARG" => {}
                _ => panic!("the test images do not reproduce `{instruction} {value}`"),
            }
        }
        // Only apt reads this variable.
        env.retain(|variable| !variable.starts_with("DEBIAN_FRONTEND="));
        stage.config["Env"] = json!(env);
        stage
    }

    #[test]
    fn test_images_match_the_containerfile() {
        let default = parse_stage("kperf-host", &[]);
        assert_eq!(default.config, image_config("/usr/local/bin"));
        assert_eq!(
            default.copied,
            [CA_BUNDLE_PATH, BINARY_PATH, PRECOMPILED_PATH]
        );
        assert_eq!(default.commands, "");

        let worker = parse_stage("worker", &[format!("PATH={DEBIAN_PATH}")]);
        assert_eq!(worker.config, image_config(DEBIAN_PATH));
        // The test image omits fortio, which would take a Go build.
        assert_eq!(
            worker.copied,
            ["/usr/local/bin/fortio", BINARY_PATH, PRECOMPILED_PATH]
        );
        let packages = format!("--no-install-recommends {} ", WORKER_TOOLS.join(" "));
        assert!(worker.commands.contains(&packages), "{}", worker.commands);
    }

    #[test]
    fn tested_kwok_version_is_the_default_of_node_pools() {
        let (_, tag) = KWOK.rsplit_once(':').unwrap();
        let pinned = include_str!("../../control-plane/kwok/go.mod")
            .lines()
            .find_map(|line| line.trim().strip_prefix("sigs.k8s.io/kwok "))
            .and_then(|requirement| requirement.split(' ').next());
        assert_eq!(pinned, Some(tag), "update tests/control-plane/kwok/go.mod");
    }
}
