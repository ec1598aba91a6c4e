//! Helpers for end-to-end tests: run the real binary, capture its output and start a simulator.
//!
//! Every run gets an environment without the developer's kubeconfig and home directory, so a test can never reach a
//! cluster by accident.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "test support: any error here is a test failure"
)]

pub mod harm;
pub mod memory;
pub mod promise;
pub mod report;
pub mod runner_group;
pub mod sets;
mod user;

use std::{
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

pub use kperf_test_support::{
    Port, Program, Pushgateway, Ran, eventually, folders::repository, plugin, signal, skip,
    skip_without,
};
use serde_json::Value;
use tempfile::TempDir;
pub use user::User;

/// Creates a [`Kperf`] for the binary under test. Only usable in the integration tests of this crate.
#[macro_export]
macro_rules! kperf {
    () => {
        $crate::Kperf::new(env!("CARGO_BIN_EXE_kperf-host-under-test"))
    };
}

/// The binary under test, with its own temporary directory.
pub struct Kperf {
    binary: PathBuf,
    dir: TempDir,
}

impl Kperf {
    /// Called by [`kperf!`].
    #[must_use]
    pub fn new(binary: &str) -> Self {
        Self {
            binary: binary.into(),
            dir: tempfile::tempdir().expect("cannot create a temporary directory"),
        }
    }

    /// The test's temporary directory.
    #[must_use]
    pub fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// Returns the path of a file in the test directory.
    #[must_use]
    pub fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Writes a file in the test directory and returns its path.
    pub fn write(&self, name: &str, text: &str) -> PathBuf {
        let path = self.path(name);
        if let Some(folder) = path.parent() {
            std::fs::create_dir_all(folder).expect("cannot create the parent directory");
        }
        std::fs::write(&path, text).expect("cannot write the file");
        path
    }

    /// Reads a JSON file from the test directory.
    #[must_use]
    #[track_caller]
    pub fn json(&self, name: &str) -> Value {
        let text = std::fs::read_to_string(self.path(name)).expect("cannot read the result file");
        serde_json::from_str(&text).expect("the result file is not valid JSON")
    }

    /// Builds a command that runs the binary in the test directory.
    #[must_use]
    pub fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(&self.binary);
        command
            .args(arguments)
            .current_dir(self.dir.path())
            .stdin(Stdio::null())
            .env_remove("KUBECONFIG")
            .env_remove("KUBERNETES_SERVICE_HOST")
            .env_remove("KPERF_PROTECTED_CONTEXTS")
            .env_remove("RUST_LOG")
            .env("HOME", self.dir.path())
            .env("KPERF_CACHE_DIR", compiled());
        command
    }

    /// Starts the binary without waiting for it.
    #[must_use]
    #[track_caller]
    pub fn start(&self, arguments: &[&str]) -> Program {
        Program::start(self.command(arguments))
    }

    /// Runs the binary to completion.
    #[must_use]
    #[track_caller]
    pub fn run(&self, arguments: &[&str]) -> Ran {
        self.start(arguments).end()
    }

    /// Starts a run and waits until it reports its first interval, which shows that load is being sent.
    #[must_use]
    #[track_caller]
    pub fn start_load(&self, arguments: &[&str]) -> Program {
        let mut program = self.start(arguments);
        program.until_line("the first progress interval", |line| {
            line.starts_with("load ")
        });
        program
    }

    /// Starts `kperf-host sim` on a free port.
    #[must_use]
    #[track_caller]
    pub fn sim(&self, arguments: &[&str]) -> SimServer {
        let kubeconfig = self.path("sim.kubeconfig");
        let mut command = self.command(&["sim", "--listen", "127.0.0.1:0", "--kubeconfig"]);
        command.arg(&kubeconfig).args(arguments);
        let mut program = Program::start(command);
        let line = program.until_line("the simulator's URL", |line| line.contains("http"));
        let url = line
            .split_whitespace()
            .find(|word| word.starts_with("http"));
        SimServer {
            url: url
                .unwrap_or_else(|| panic!("no URL in the simulator's output: {line}"))
                .trim_end_matches(';')
                .to_owned(),
            program,
            kubeconfig,
        }
    }

    /// Asserts that `cleanup` finds no leftover namespace of any run and, if `run` is given, no object of any kind from
    /// that run.
    #[track_caller]
    pub fn assert_clean(&self, kubeconfig: &str, run: Option<&str>) {
        let listed = self
            .run(&["cleanup", "--list", "--kubeconfig", kubeconfig])
            .expect(0);
        assert_eq!(listed.stdout, "", "found leftover objects");
        if let Some(run) = run {
            self.run(&["cleanup", "--run", run, "--kubeconfig", kubeconfig])
                .expect(0)
                .says(&["no leftover objects found"]);
        }
    }

    /// Copies the `kubevirt-density` example into the test directory, applying `edit` to the workload file.
    pub fn density(&self, change: impl Fn(String) -> String) -> PathBuf {
        let example = repository().join("examples/workloads/kubevirt-density");
        let read =
            |path: &Path| std::fs::read_to_string(path).expect("cannot read the example file");
        self.write(
            "templates/vmi-ephemeral.yaml",
            &read(&example.join("templates/vmi-ephemeral.yaml")),
        );
        self.write(
            "density.yaml",
            &change(read(&example.join("kubevirt-density.yaml"))),
        )
    }
}

/// Writes a `kperf-host` wrapper script that stands in for the runner image on a kubelet that runs pods as local
/// processes. The script runs the binary under test and caches compiled plugins, as a cache volume would.
#[must_use]
pub fn image(folder: &Path, under_test: &str) -> PathBuf {
    use std::os::unix::fs::PermissionsExt as _;
    let program = folder.join("kperf-host");
    let script = format!(
        "#!/bin/sh\nexport KPERF_CACHE_DIR={}\nexec {under_test} \"$@\"\n",
        compiled().display(),
    );
    std::fs::write(&program, script).expect("cannot write the wrapper script");
    let may_run = std::fs::Permissions::from_mode(0o755);
    std::fs::set_permissions(&program, may_run).expect("cannot make the wrapper script executable");
    program
}

/// A running simulator, which is killed on drop.
#[derive(Debug)]
pub struct SimServer {
    program: Program,
    pub url: String,
    /// The path of a kubeconfig for the simulator.
    pub kubeconfig: PathBuf,
}

impl SimServer {
    /// The kubeconfig path as a command-line argument.
    #[must_use]
    pub fn kubeconfig(&self) -> &str {
        self.kubeconfig.to_str().unwrap_or_default()
    }

    /// The process ID, for sending signals and measuring resource usage.
    #[must_use]
    pub fn id(&self) -> u32 {
        self.program.id()
    }
}

/// The compiled plugin cache that all tests of a build share.
#[must_use]
pub fn compiled() -> PathBuf {
    kperf_test_support::folders::target().join("test-cache")
}
