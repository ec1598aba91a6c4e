//! A reader's shell session: a scratch directory with a copy of `examples/`, and a simulator as the current context.

use std::{
    collections::BTreeSet,
    env, fs, iter,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::Instant,
};

use anyhow::ensure;
use kperf_tests::{ChildProcess, Kperf, ProcessOutput, SimServer, plugin_build, repo_root};
use serde_json::Value;

use super::{
    conclusion::{self, NOT_PASSED, Outcome},
    page_parser::{ShellCommand, Step},
};

/// Programs that this suite cannot rely on, or that would install something.
const OTHER_PROGRAMS: [&str; 4] = ["cargo", "gh", "jq", "kubectl"];

/// The prerequisites that `docs/update-outputs` provides.
const PROVIDED_FOR_OUTPUTS: [&str; 2] = ["a control plane", "iperf3"];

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

/// The report that is requested from a run or a search, to check its conclusion.
const REPORT: &str = ".last-report.json";

pub(super) struct Session {
    kperf: Kperf,
    /// Earlier commands that change the state of the shell.
    exports: String,
    /// The plugin projects for which the page has shown `cargo build`.
    cargo_projects: Vec<PathBuf>,
    current_context: Option<SimServer>,
    /// The simulators that the page has started.
    simulators: Vec<ChildProcess>,
    /// Whether the current context is a real control plane, and the outputs go into the manual.
    is_for_outputs: bool,
    /// The standard output and the standard error of the last command other than `cargo`.
    pub(super) last_output: (String, String),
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
            is_for_outputs: false,
            last_output: Default::default(),
        }
    }

    pub(super) fn for_outputs(kperf: Kperf, binary: &Path, kubeconfig: &Path) -> Self {
        let session = Self::new(kperf);
        let link = session.kperf.path(".bin/kperf-host");
        fs::remove_file(&link).unwrap();
        symlink(binary, link).unwrap();
        session
            .kperf
            .write(".kube/config", &fs::read_to_string(kubeconfig).unwrap());
        Self {
            is_for_outputs: true,
            ..session
        }
    }

    pub(super) fn read(&self, file: &str) -> Result<String, String> {
        fs::read_to_string(self.kperf.path(file)).map_err(|error| format!("{file}: {error}"))
    }

    pub(super) fn write(&self, file: &str, text: &str) {
        self.kperf.write(file, text);
    }

    pub(super) fn without_directory(&self, text: &str) -> String {
        text.replace(self.kperf.dir().to_str().unwrap(), "~")
    }

    pub(super) fn perform(&mut self, step: &Step) -> Result<(), String> {
        match step {
            Step::Save { file, text } => self.write(file, text),
            Step::Append { file, text } => {
                let existing = fs::read_to_string(self.kperf.path(file))
                    .map_err(|error| format!("cannot append to {file}: {error}"))?;
                self.kperf.write(file, &(existing + text));
            }
            Step::Show(_) => {}
            Step::Run(command) => self
                .enter(command)
                .map_err(|reason| format!("{}\n{reason}", command.script))?,
        }
        Ok(())
    }

    fn enter(&mut self, command: &ShellCommand) -> Result<(), String> {
        let words = command.words();
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        self.provide_built_plugins(&words);
        if words.first() != Some(&"cargo") {
            self.last_output = Default::default();
        }
        let prerequisite = command.prerequisite.as_deref().unwrap_or_default();
        let is_provided = self.is_for_outputs && PROVIDED_FOR_OUTPUTS.contains(&prerequisite);
        match words.as_slice() {
            _ if is_exempt(command, &words) && !is_provided => {
                return self.check_input_files(&words);
            }
            ["export", ..] => self.exports.extend([&command.script, "\n"]),
            ["kperf-host", "sim", flags @ ..] => self.start_simulator(flags),
            _ => return self.run(command, &words),
        }
        Ok(())
    }

    /// Stands in for `cargo build` of an example or a new project, with the target directory that all tests share.
    fn provide_built_plugins(&mut self, words: &[&str]) {
        if let ["cargo", "build", .., "--manifest-path", manifest] = words {
            self.cargo_projects
                .extend(Path::new(manifest).parent().map(Path::to_owned));
        }
        for project in &self.cargo_projects {
            let output_directory = project.join("target/wasm32-wasip2/release");
            for path in words.iter().map(Path::new) {
                if path.parent() == Some(&output_directory) {
                    let name = path.file_stem().unwrap().to_str().unwrap();
                    let root = if project.starts_with("examples") {
                        repo_root()
                    } else {
                        self.kperf.dir().to_owned()
                    };
                    let plugin = plugin_build::build(&root.join(project), name);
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
        if self.current_context.is_some() || self.is_for_outputs {
            return;
        }
        // Start it in another directory, so that its kubeconfig cannot replace a file of the page.
        let elsewhere = kperf_tests::kperf!();
        let simulator = elsewhere.start_sim(&["--objects="]);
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
        let is_run = matches!(
            words,
            ["kperf-host", "check" | "run" | "bench" | "search", ..]
        );
        if is_run
            && !self.is_for_outputs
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
        self.last_output = (
            self.without_directory(&output.stdout),
            self.without_directory(&output.stderr),
        );
        let codes = format!(
            "expected exit code {}, got {:?}",
            command.exit_code, output.code
        );
        self.check(command.exit_code, words, &output)
            .map_err(|reason| {
                format!(
                    "{codes}: {reason}\n--- stdout\n{}--- stderr\n{}",
                    output.stdout, output.stderr
                )
            })?;
        if output.code != Some(command.exit_code) {
            eprintln!("tolerated on a busy machine: {}: {codes}", command.script);
        }
        Ok(())
    }

    fn check(&self, expected: i32, words: &[&str], output: &ProcessOutput) -> anyhow::Result<()> {
        let has_conclusion = matches!(
            (expected, output.code),
            (0 | NOT_PASSED, Some(0 | NOT_PASSED))
        );
        let has_report = has_conclusion && self.kperf.path(REPORT).exists();
        let outcome = Outcome {
            should_pass: expected == 0,
            has_passed: output.code == Some(0),
        };
        match words {
            ["kperf-host", "compare", args @ ..]
                if has_conclusion
                    && !outcome.should_pass
                    && !output.text().contains("RESULT: FAIL") =>
            {
                conclusion::check_missed_regression(&self.read_runs(args))
            }
            [
                "kperf-host",
                "run",
                ..,
                "--tolerance",
                _,
                "--results-dir",
                directory,
            ] if has_report && !outcome.should_pass => {
                let mut runs = self.read_runs(&[&format!("{directory}/*ms.json")]);
                runs.sort_by_key(|run| run["labels"]["sim-faults"].to_string());
                match output.text().contains("RESULT: FAIL") {
                    true => Ok(()),
                    false => conclusion::check_missed_regression(&runs),
                }
            }
            ["kperf-host", "search", ..] if has_report => {
                conclusion::check_search(outcome, &self.kperf.json(REPORT))
            }
            _ if has_report => conclusion::check_run(outcome, &self.kperf.json(REPORT)),
            _ => {
                ensure!(output.code == Some(expected), "the exit codes differ");
                Ok(())
            }
        }
    }

    /// Reads the reports that `DIRECTORY` and `DIRECTORY/*SUFFIX` among `args` select, each sorted by name.
    fn read_runs(&self, args: &[&str]) -> Vec<Value> {
        args.iter()
            .flat_map(|arg| {
                let (directory, suffix) = arg.split_once('*').unwrap_or((arg, ".json"));
                fs::read_dir(self.kperf.path(directory))
                    .into_iter()
                    .flatten()
                    .map(|entry| entry.unwrap().path())
                    .filter(|path| path.to_str().unwrap().ends_with(suffix))
                    .collect::<BTreeSet<_>>()
            })
            .map(|path| self.kperf.json(path.to_str().unwrap()))
            .collect()
    }

    /// A shell with the isolated environment of every test, and with the binary under test in its `PATH`.
    pub(super) fn shell(&self, script: &str) -> Command {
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
    command.prerequisite.is_some()
        || words
            .first()
            .is_some_and(|program| OTHER_PROGRAMS.contains(program))
        || command.script.contains("://")
        || (words.contains(&"IMAGE") && !words.contains(&"--dry-run"))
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
    let run = "run --plugin stale_get --sim=pods=0 --total 5";
    let kperf = kperf_tests::kperf!();
    // The comparison uses copies of one run, because noise can make separate runs differ significantly.
    let arguments = Vec::from_iter(run.split(' ').chain(["--output=json=r.json"]));
    let _ = kperf.run(&arguments).assert_exit_code(0);
    let mut report = kperf.json("r.json");
    for name in ["before/1", "before/2", "after/1", "after/2"] {
        report["run_id"] = name.replace('/', "-").into();
        kperf.write(&format!("{name}.json"), &report.to_string());
    }
    let mut session = Session::new(kperf);
    let mut enter = |args: &str, exit_code| {
        session.enter(&ShellCommand {
            script: format!("kperf-host {args}"),
            exit_code,
            prerequisite: None,
        })
    };
    let search =
        "search --grow examples/search/pod.yaml --condition Ready --sim=pods=0 --from 1 --to 2";
    for (command, flags, exit_code, reason) in [
        ("run", "missing.yaml --sim", 0, "got Some(2)"),
        (
            "rg run",
            "--runner-image IMAGE --runnergroup missing.yaml",
            0,
            "missing.yaml is not in",
        ),
        (
            run,
            "--sim-faults respond=500:get:nodes:1000",
            0,
            "no request succeeded",
        ),
        (
            run,
            "--sim-faults respond=500:get:nodes:1000",
            3,
            "no request succeeded",
        ),
        (
            run,
            "--threshold 'response p50 < 1us'",
            0,
            "even the fastest request",
        ),
        (
            run,
            "--rate 20 --threshold 'achieved_rate >= 1000000'",
            0,
            "the planned rate",
        ),
        (
            search,
            "--threshold 'reached p99 < 1m'",
            0,
            "every step passed",
        ),
        (
            search,
            "--threshold 'reached p99 < 1us'",
            3,
            "even the fastest request",
        ),
        (
            "compare",
            "before/ -- after/",
            3,
            "the later runs are not slower",
        ),
    ] {
        let failure = enter(&format!("{command} {flags}"), exit_code).expect_err(flags);
        let first_line = failure.lines().next().unwrap();
        assert!(first_line.contains(reason), "{flags}: {failure}");
    }
}
