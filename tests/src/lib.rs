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

mod binary;
pub mod cleanup_checks;
mod cluster_command_runner;
pub mod data_command_checks;
pub mod deletion_preview_checks;
mod exit_code;
pub mod fault_injection;
pub mod foreign_object_checks;
pub mod gadget_operator;
pub mod generated_file_checks;
pub mod kubelet_trace;
pub mod local_processes;
pub mod metrics_endpoint;
pub mod openshift;
pub mod process_memory;
pub mod pseudo_terminal;
pub mod queue_controller;
pub mod rbac;
pub mod released_data;
pub mod report_assertions;
pub mod runner_group_fixtures;
pub mod service_proxy;
pub mod synthetic_gates;
pub mod tenant_isolation_checks;
pub mod widget_controller;

use std::{
    path::{Path, PathBuf},
    process::{Command, Stdio},
    sync::Once,
};

pub use binary::{binary_under_test, profile_directory};
pub use cluster_command_runner::ClusterCli;
pub use exit_code::Exit;
pub use kperf_test_support::{
    ChildProcess, Port, ProcessOutput, Pushgateway, dirs::repo_root, eventually, plugin_build,
    require_programs, send_signal,
};
use serde_json::Value;
use tempfile::TempDir;

/// Creates a [`Kperf`] for the binary under test.
#[macro_export]
macro_rules! kperf {
    () => {
        $crate::Kperf::new($crate::binary_under_test())
            .with_few_pods()
            .with_compiled_plugins()
    };
}

/// The initial objects of a simulator in a test that names none. Creating the default 1,000 pods takes most of the
/// CPU time of a short run.
pub const FEW_PODS: &str = "pods=10";

/// The binary under test, with its own temporary directory.
pub struct Kperf {
    binary: PathBuf,
    dir: TempDir,
    has_few_pods: bool,
}

impl Kperf {
    /// Called by [`kperf!`].
    #[must_use]
    pub fn new(binary: impl AsRef<Path>) -> Self {
        Self {
            binary: binary.as_ref().to_owned(),
            dir: tempfile::tempdir().expect("cannot create a temporary directory"),
            has_few_pods: false,
        }
    }

    /// Applies [`FEW_PODS`] to `--sim` before another flag or at the end, and to [`Self::start_sim`] without `--objects`.
    /// An empty value, as in `--sim=`, still selects the product's default.
    #[must_use]
    pub fn with_few_pods(mut self) -> Self {
        self.has_few_pods = true;
        self
    }

    /// Fills the shared cache with the built-in plugins, once per process. Otherwise, concurrent tests would each compile
    /// the same plugin.
    #[must_use]
    pub fn with_compiled_plugins(self) -> Self {
        static COMPILATION: Once = Once::new();
        COMPILATION.call_once(|| {
            // No timeout, because a busy machine is slow to compile. A broken plugin fails only the tests that use it.
            let _ = self.command(&["plugin", "compile"]).output();
        });
        self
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
        if let Some(parent) = path.parent() {
            std::fs::create_dir_all(parent).expect("cannot create the parent directory");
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
        for (index, &argument) in arguments.iter().enumerate() {
            let next = arguments.get(index + 1);
            let has_no_value = next.is_none_or(|word| word.starts_with('-'));
            if self.has_few_pods && argument == "--sim" && has_no_value {
                command.arg(format!("--sim={FEW_PODS}"));
            } else {
                command.arg(argument);
            }
        }
        command
            .current_dir(self.dir.path())
            .stdin(Stdio::null())
            .env_remove("KUBECONFIG")
            .env_remove("KUBERNETES_SERVICE_HOST")
            .env_remove("KPERF_PROTECTED_CONTEXTS")
            .env_remove("KPERF_PRECOMPILED_DIR")
            .env_remove("RUST_LOG")
            .env("HOME", self.dir.path())
            .env("KPERF_PLUGIN_DIR", self.path("installed-plugins"))
            .env("KPERF_CACHE_DIR", plugin_cache_dir());
        command
    }

    /// Starts the binary without waiting for it.
    #[must_use]
    #[track_caller]
    pub fn start(&self, arguments: &[&str]) -> ChildProcess {
        ChildProcess::start(self.command(arguments))
    }

    /// Runs the binary to completion.
    #[must_use]
    #[track_caller]
    pub fn run(&self, arguments: &[&str]) -> ProcessOutput {
        self.start(arguments).wait()
    }

    /// Starts a run and waits until it reports its first interval, which shows that load is being sent.
    #[must_use]
    #[track_caller]
    pub fn start_load(&self, arguments: &[&str]) -> ChildProcess {
        let mut program = self.start(arguments);
        program.wait_for_stderr_line("the first progress interval", |line| {
            line.starts_with("load ")
        });
        program
    }

    /// Starts `kperf-host sim` on a free port.
    #[must_use]
    #[track_caller]
    pub fn start_sim(&self, arguments: &[&str]) -> SimServer {
        let kubeconfig = self.path("sim.kubeconfig");
        let mut command = self.command(&["sim", "--listen", "127.0.0.1:0", "--kubeconfig"]);
        command.arg(&kubeconfig).args(arguments);
        let names_objects = arguments.iter().any(|word| word.starts_with("--objects"));
        if self.has_few_pods && !names_objects {
            command.args(["--objects", FEW_PODS]);
        }
        let mut program = ChildProcess::start(command);
        let line =
            program.wait_for_stderr_line("the simulator's URL", |line| line.contains("http"));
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
    pub fn assert_no_leftovers(&self, kubeconfig: &str, run: Option<&str>) {
        let listed = self
            .run(&["cleanup", "--list", "--kubeconfig", kubeconfig])
            .assert_exit_code(0);
        assert_eq!(listed.stdout, "", "found leftover objects");
        if let Some(run) = run {
            self.run(&["cleanup", "--run", run, "--kubeconfig", kubeconfig])
                .assert_exit_code(0)
                .assert_stderr_contains(&["no leftover objects found"]);
        }
    }

    /// Copies the `kubevirt-density` example into the test directory, applying `edit` to the workload file.
    pub fn write_density_workload(&self, edit: impl Fn(String) -> String) -> PathBuf {
        let example = repo_root().join("examples/workloads/kubevirt-density");
        let read =
            |path: &Path| std::fs::read_to_string(path).expect("cannot read the example file");
        self.write(
            "templates/vmi-ephemeral.yaml",
            &read(&example.join("templates/vmi-ephemeral.yaml")),
        );
        self.write(
            "density.yaml",
            &edit(read(&example.join("kubevirt-density.yaml"))),
        )
    }
}

/// A running simulator, which is killed on drop.
#[derive(Debug)]
pub struct SimServer {
    program: ChildProcess,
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
pub fn plugin_cache_dir() -> PathBuf {
    kperf_test_support::dirs::target_dir().join("test-cache")
}
