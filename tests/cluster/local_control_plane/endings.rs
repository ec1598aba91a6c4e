//! However and whenever a command ends, no process is left, and the next command finds no stale data.
//! `KPERF_TEST_SEEDS=0..100` tries more endings.

use std::{env, fs, ops::Range, os::unix::fs::symlink, process::Command, thread, time::Duration};

use kperf_splitmix::SplitMix64;
use kperf_tests::{
    ChildProcess, Kperf, kperf, local_processes::TemporaryDirectory, require_programs, send_signal,
};

use super::{ENVTEST, install, start};

#[derive(Clone, Copy, Debug)]
enum Ending {
    Signal(&'static str, Option<i32>),
    Crash,
    FullDisk,
}

const ENDINGS: [Ending; 5] = [
    Ending::Signal("INT", Some(130)),
    Ending::Signal("TERM", Some(130)),
    Ending::Signal("KILL", None),
    Ending::Crash,
    Ending::FullDisk,
];

/// The lines of the log after which an ending may come: during the start, the set-up and the load.
const STAGES: [&str; 3] = ["target: ", "run r", "load "];
const MAX_DELAY_MS: u64 = 2000;

/// Lasts longer than the test waits, and writes enough to fill the disk.
const LOAD: &str = "\
version: 1
setup:
  - start: [sh, -c, sleep 600 & wait]
  - {count: 10, rate: 10, manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: map-$index}}}
specs:
  - rate: 10
    duration: 10m
    requests:
      - request:
          verb: create
          manifest: {apiVersion: v1, kind: ConfigMap, metadata: {generateName: a-}, data: {a: $padding(500000)}}
";
const RUN: &str = "run load.yaml --control-plane=bin --allow=sh";

/// Mounts a tmpfs of size `$0` in a private namespace, runs the command, and lists what it has left there.
const ON_SMALL_DISK: &str = r#"mount -t tmpfs -o "size=$0" none "$TMPDIR" || exit 99
"$@"; code=$?; ls -A "$TMPDIR" >left; exit $code"#;

fn seeds() -> Range<u64> {
    env::var("KPERF_TEST_SEEDS").map_or(0..5, |range| {
        let (start, end) = range
            .split_once("..")
            .expect("KPERF_TEST_SEEDS must be a range such as 0..100");
        start.parse().unwrap()..end.parse().unwrap()
    })
}

#[test]
#[ignore = "needs a control plane, and unshare with user namespaces"]
fn nothing_outlives_an_ending_at_a_random_time() {
    require_programs(&["unshare", "mount"]);
    let kperf = kperf!();
    install(&kperf, "bin", &ENVTEST);
    kperf.write("load.yaml", LOAD);
    fs::create_dir(kperf.path("failing")).unwrap();
    for component in ENVTEST {
        symlink(
            "/bin/false",
            kperf.path("failing").join(component.program()),
        )
        .unwrap();
    }
    for seed in seeds() {
        let (temporary, mut random) = (TemporaryDirectory::new(), SplitMix64::new(seed));
        let ending = ENDINGS[seed as usize % ENDINGS.len()];
        eprintln!("seed {seed}: {ending:?}");
        match ending {
            Ending::Signal(name, code) => {
                let mut program = run_until_random_time(&kperf, &temporary, &mut random);
                send_signal(program.id(), name);
                let output = program.wait();
                assert_eq!(output.code, code, "{}", output.text());
            }
            Ending::Crash => {
                let mut program = run_until_random_time(&kperf, &temporary, &mut random);
                let (component, flag) = [("etcd", "--name"), ("kube-apiserver", "--bind-address")]
                    [random.below(2) as usize];
                send_signal(
                    temporary
                        .find_process(&format!("bin/{component} {flag}"))
                        .id,
                    "KILL",
                );
                let output = program.wait().assert_exit_code(4);
                output.assert_stderr_contains(&[&format!("{component} exited")]);
            }
            Ending::FullDisk => run_on_small_disk(&kperf, &temporary, &mut random),
        }
        temporary.wait_until_unused();
        let next = "run load.yaml --control-plane=failing --allow=sh";
        start(&kperf, &temporary, next).wait().assert_exit_code(4);
        assert!(temporary.entries().is_empty(), "{:?}", temporary.entries());
    }
}

fn run_until_random_time(
    kperf: &Kperf,
    temporary: &TemporaryDirectory,
    random: &mut SplitMix64,
) -> ChildProcess {
    let mut program = start(kperf, temporary, RUN);
    let stage = STAGES[random.below(STAGES.len() as u64) as usize];
    program.wait_for_stderr_line(stage, |line| line.starts_with(stage));
    thread::sleep(Duration::from_millis(random.below(MAX_DELAY_MS)));
    program
}

/// The disk has no space for the keys, for the first 64 MiB of etcd's log, or for the objects of the load.
fn run_on_small_disk(kperf: &Kperf, temporary: &TemporaryDirectory, random: &mut SplitMix64) {
    let kibibytes = [4..64, 128..65_536, 72_000..100_000];
    let range = &kibibytes[random.below(3) as usize];
    let size = range.start + random.below(range.end - range.start);
    let run = kperf.command(&Vec::from_iter(RUN.split(' ')));
    let mut command = Command::new("unshare");
    command
        .args(["--map-root-user", "--mount", "sh", "-c", ON_SMALL_DISK])
        .arg(format!("{size}k"))
        .arg(run.get_program())
        .args(run.get_args())
        .envs(
            run.get_envs()
                .filter_map(|(name, value)| Some((name, value?))),
        )
        .current_dir(kperf.dir());
    temporary.assign_to(&mut command);
    let output = ChildProcess::start(command).wait().assert_exit_code(4);
    output.assert_stderr_contains(&["local control plane"]);
    assert_eq!(fs::read_to_string(kperf.path("left")).unwrap(), "");
}
