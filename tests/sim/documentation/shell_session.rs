//! A reader's shell session: a scratch directory with a copy of `examples/`, and a simulator as the current context.

use std::{
    env, fs, iter,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::Instant,
};

use kperf_tests::{ChildProcess, Kperf, SimServer, plugin_build, repo_root};
use serde_json::Value;

use super::page_parser::{ShellCommand, Step};

/// Programs that this suite cannot rely on, or that would install something.
const OTHER_PROGRAMS: [&str; 4] = ["cargo", "gh", "jq", "kubectl"];

/// The contexts that pages name. All of them lead to the simulator.
const CONTEXTS: [&str; 2] = ["my-cluster", "prod-eu"];

const OUTPUT_FLAGS: [&str; 4] = ["--output", "-o", "--result", "--results"];
const FILE_EXTENSIONS: [&str; 8] = [
    "json",
    "kubeconfig",
    "log",
    "toml",
    "txt",
    "wasm",
    "yaml",
    "yml",
];

/// The report that is requested from a run, to find the reason for exit code 3.
const REPORT: &str = ".last-report.json";

/// The exit code of a failed threshold, a regression or an inconclusive result.
const NOT_PASSED: i32 = 3;

pub(super) struct Session {
    kperf: Kperf,
    /// Earlier commands that change the state of the shell.
    exports: String,
    /// The example projects for which the page has shown `cargo build`.
    cargo_projects: Vec<PathBuf>,
    current_context: Option<SimServer>,
    /// The simulators that the page has started.
    simulators: Vec<ChildProcess>,
}

impl Session {
    pub(super) fn new(kperf: Kperf) -> Self {
        copy_directory(&repo_root().join("examples"), &kperf.path("examples"));
        fs::create_dir(kperf.path(".bin")).unwrap();
        symlink(
            kperf.command(&[]).get_program(),
            kperf.path(".bin/kperf-host"),
        )
        .unwrap();
        Self {
            kperf,
            exports: String::new(),
            cargo_projects: Vec::new(),
            current_context: None,
            simulators: Vec::new(),
        }
    }

    pub(super) fn perform(&mut self, step: &Step) -> Result<(), String> {
        match step {
            Step::Save { file, text } => drop(self.kperf.write(file, text)),
            Step::Append { file, text } => {
                let existing = fs::read_to_string(self.kperf.path(file))
                    .map_err(|error| format!("cannot append to {file}: {error}"))?;
                self.kperf.write(file, &(existing + text));
            }
            Step::Run(command) => self
                .enter(command)
                .map_err(|reason| format!("{}\n{reason}", command.script))?,
        }
        Ok(())
    }

    fn enter(&mut self, command: &ShellCommand) -> Result<(), String> {
        let words = command.words();
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        self.provide_example_plugins(&words);
        match words.as_slice() {
            _ if is_exempt(command, &words) => return self.check_input_files(&words),
            ["export", ..] => self.exports.extend([&command.script, "\n"]),
            ["kperf-host", "sim", flags @ ..] => self.start_simulator(flags),
            _ => return self.run(command, &words),
        }
        Ok(())
    }

    /// Stands in for `cargo build` of an example, with the build that all tests share.
    fn provide_example_plugins(&mut self, words: &[&str]) {
        if let ["cargo", "build", .., "--manifest-path", manifest] = words {
            self.cargo_projects
                .extend(Path::new(manifest).parent().map(Path::to_owned));
        }
        for project in &self.cargo_projects {
            let output_directory = project.join("target/wasm32-wasip2/release");
            for path in words.iter().map(Path::new) {
                if path.parent() == Some(&output_directory) {
                    let name = path.file_stem().unwrap().to_str().unwrap();
                    let plugin = plugin_build::build(&repo_root().join(project), name);
                    fs::create_dir_all(self.kperf.dir().join(&output_directory)).unwrap();
                    fs::copy(plugin, self.kperf.dir().join(path)).unwrap();
                }
            }
        }
    }

    fn check_input_files(&self, words: &[&str]) -> Result<(), String> {
        for (flag, word) in words.iter().zip(words.iter().skip(1)) {
            // The command does not run, but later commands may name its output.
            if let Some(output) = word
                .strip_prefix('>')
                .filter(|path| !path.is_empty() && !path.contains('/'))
            {
                self.kperf.write(output, "");
                continue;
            }
            let input = match (OUTPUT_FLAGS.contains(flag), word.split_once('=')) {
                (true, Some((exporter, _destination))) => exporter,
                (true, None) => continue,
                (false, Some((_key, value))) => value,
                (false, None) => word,
            };
            let has_extension = input
                .rsplit_once('.')
                .is_some_and(|(_, extension)| FILE_EXTENSIONS.contains(&extension));
            let is_file =
                input.starts_with("examples/") || (has_extension && !input.contains("://"));
            if is_file && !self.kperf.path(input).exists() {
                return Err(format!(
                    "{input} is not in examples/, shown on the page, or written by an earlier command"
                ));
            }
        }
        Ok(())
    }

    /// The simulator runs until the end of the page, and uses a free port instead of its default port.
    fn start_simulator(&mut self, flags: &[&str]) {
        let mut args = [&["sim"], flags].concat();
        if !flags.contains(&"--listen") {
            args.extend(["--listen", "127.0.0.1:0"]);
        }
        let mut simulator = self.kperf.start(&args);
        simulator.wait_for_stderr("https://");
        self.simulators.push(simulator);
    }

    /// Starts the simulator that stands in for the reader's cluster, unless it is running.
    fn ensure_current_context(&mut self) {
        if self.current_context.is_some() {
            return;
        }
        // Start it in another directory, so that its kubeconfig cannot replace a file of the page.
        let elsewhere = kperf_tests::kperf!();
        let simulator = elsewhere.start_sim(&[]);
        let contexts = CONTEXTS.map(|name| {
            format!("- {{name: {name}, context: {{cluster: kperf-sim, user: kperf-sim}}}}\n")
        });
        let kubeconfig = fs::read_to_string(&simulator.kubeconfig)
            .unwrap()
            .replace("contexts:\n", &format!("contexts:\n{}", contexts.concat()));
        self.kperf.write(".kube/config", &kubeconfig);
        self.current_context = Some(simulator);
    }

    fn run(&mut self, command: &ShellCommand, words: &[&str]) -> Result<(), String> {
        let mut script = format!("{}{}", self.exports, command.script);
        let is_run = matches!(words, ["kperf-host", "run" | "bench", ..]);
        if is_run
            && !words
                .iter()
                .any(|word| ["--dry-run", "--help", "|"].contains(word))
        {
            script.extend([" --output json=", REPORT]);
        }
        fs::remove_file(self.kperf.path(REPORT)).ok();
        let mut shell = self.shell(&script);
        if words
            .iter()
            .any(|word| word.split('=').next() == Some("--sim"))
        {
            shell.env("KUBECONFIG", "/dev/null");
        } else {
            self.ensure_current_context();
        }
        let started = Instant::now();
        let output = ChildProcess::start(shell).wait();
        eprintln!(
            "{:5.1} s  {}",
            started.elapsed().as_secs_f64(),
            command.script
        );
        let is_statistical = matches!(
            words,
            ["kperf-host", "search" | "compare", ..] | ["examples/ci/gate", ..]
        );
        let is_noise = match (command.exit_code, output.code) {
            (expected, Some(code)) if expected == code => return Ok(()),
            (NOT_PASSED, Some(0)) => is_statistical,
            (0, Some(NOT_PASSED)) => {
                is_statistical
                    || (self.kperf.path(REPORT).exists()
                        && may_be_too_slow(&self.kperf.json(REPORT)))
            }
            _ => false,
        };
        let mismatch = format!(
            "expected exit code {}, got {:?}",
            command.exit_code, output.code
        );
        if is_noise {
            eprintln!(
                "tolerated on a busy machine: {}: {mismatch}",
                command.script
            );
            return Ok(());
        }
        Err(format!(
            "{mismatch}\n--- stdout\n{}--- stderr\n{}",
            output.stdout, output.stderr
        ))
    }

    /// A shell with the isolated environment of every test, and with the binary under test in its `PATH`.
    fn shell(&self, script: &str) -> Command {
        let mut shell = Command::new("sh");
        for (name, value) in self.kperf.command(&[]).get_envs() {
            match value {
                Some(value) => shell.env(name, value),
                None => shell.env_remove(name),
            };
        }
        let path = env::var_os("PATH").unwrap_or_default();
        let path = iter::once(self.kperf.path(".bin")).chain(env::split_paths(&path));
        shell
            .args(["-ec", script])
            .current_dir(self.kperf.dir())
            .stdin(Stdio::null())
            .env("TMPDIR", self.kperf.dir())
            .env("PATH", env::join_paths(path).unwrap());
        shell
    }
}

/// Whether the page shows that the command needs more than the simulator: a stated prerequisite, another program, a
/// server at a URL, or a cluster that runs a container image.
fn is_exempt(command: &ShellCommand, words: &[&str]) -> bool {
    command.has_prerequisite
        || words
            .first()
            .is_some_and(|program| OTHER_PROGRAMS.contains(program))
        || command.script.contains("://")
        || (words.contains(&"IMAGE") && !words.contains(&"--dry-run"))
}

/// Whether a busy machine can explain why a run did not pass. It cannot explain that no request succeeded, that a
/// threshold has no samples, or that the error ratio is too high while the load generator keeps up.
fn may_be_too_slow(report: &Value) -> bool {
    let entries = |key: &str| report[key].as_array().unwrap().iter();
    if entries("findings").any(|finding| finding["code"] == "self-check/no-success") {
        return false;
    }
    let is_saturated = report["verdict"] == "invalid";
    let is_incident = entries("metrics").any(|metric| metric["name"] == "incident_begin");
    let missed_speed = entries("thresholds").any(|threshold| {
        threshold["passed"] == false
            && threshold["measured"].is_number()
            && threshold["unit"] != "ratio"
    });
    is_saturated || is_incident || missed_speed
}

fn copy_directory(source: &Path, destination: &Path) {
    fs::create_dir(destination).unwrap();
    for entry in fs::read_dir(source).unwrap() {
        let entry = entry.unwrap();
        let (name, file_type) = (entry.file_name(), entry.file_type().unwrap());
        if file_type.is_file() {
            fs::copy(entry.path(), destination.join(name)).unwrap();
        } else if file_type.is_dir() && name != "target" && name != "node_modules" {
            copy_directory(&entry.path(), &destination.join(name));
        }
    }
}

#[test]
fn rejects_broken_commands() {
    let mut session = Session::new(kperf_tests::kperf!());
    for (script, reason) in [
        ("kperf-host run missing.yaml --sim", "got Some(2)"),
        (
            "kperf-host run --plugin stale_get --sim --sim-faults 5xx=1 --total 5",
            "got Some(3)",
        ),
        (
            "kperf-host rg run --runner-image IMAGE --runnergroup missing.yaml",
            "missing.yaml is not in",
        ),
    ] {
        let step = Step::Run(ShellCommand {
            script: script.to_owned(),
            exit_code: 0,
            has_prerequisite: false,
        });
        let failure = session.perform(&step).unwrap_err();
        assert!(failure.contains(reason), "{failure}");
    }
}
