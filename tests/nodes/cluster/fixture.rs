//! Starts a cluster with the scripts in `tests/nodes/fixture`.

use std::{
    fs::{self, File},
    io::Read as _,
    os::unix::{fs::MetadataExt as _, process::CommandExt as _},
    path::{Path, PathBuf},
    process::{self, Child, Command, Stdio},
    sync::Mutex,
};

use anyhow::Context as _;
use kperf_control_plane::{ASSETS_VARIABLE, Client};
use kperf_tests::repo_root;
use nix::sched::{CloneFlags, setns};

use super::{Cluster, PodSecurity, images, variable};

/// Where the script `install` puts the programs, relative to the repository.
const DEFAULT_PROGRAMS: &str = "target/kubernetes/bin";

/// A running cluster. Its supervisor removes it when this value is dropped or the test process ends.
pub(super) struct Fixture {
    supervisor: Mutex<Child>,
    network_namespace: File,
}

impl Fixture {
    /// Closes the supervisor's stdin, and waits until it has removed the cluster.
    pub(super) fn stop(&self) {
        self.supervisor.lock().unwrap().wait().ok();
    }

    pub(super) fn enter_network_namespace(&self) {
        setns(&self.network_namespace, CloneFlags::CLONE_NEWNET)
            .expect("cannot enter the cluster's network namespace");
    }

    /// Whether the calling thread is in the cluster's network namespace.
    pub(super) fn contains_thread(&self) -> bool {
        let current = fs::metadata("/proc/thread-self/ns/net").unwrap();
        current.ino() == self.network_namespace.metadata().unwrap().ino()
    }
}

pub(super) fn start(level: PodSecurity) -> anyhow::Result<Cluster> {
    let launcher = Launcher::new(level)?;
    let supervisor = launcher.spawn(&[&images::archive()?])?;
    connect(&launcher, supervisor, level)
}

fn connect(
    launcher: &Launcher,
    mut supervisor: Child,
    level: PodSecurity,
) -> anyhow::Result<Cluster> {
    let mut output = String::new();
    let mut stdout = supervisor.stdout.take().context("stdout is not piped")?;
    stdout.read_to_string(&mut output)?;
    anyhow::ensure!(output.ends_with("\nready\n"), "`up` failed:\n{output}");

    let kubeconfig = launcher.state.join("admin.conf");
    let scratch_dir = launcher.state.join("scratch");
    fs::create_dir(&scratch_dir)?;
    Ok(Cluster {
        pod_security: level,
        // The client connects on first use, from the calling thread.
        client: Client::from_kubeconfig(&kubeconfig)?,
        kubeconfig: kubeconfig.display().to_string(),
        kubectl: launcher.programs.join("kubectl"),
        audit_log: Some(launcher.state.join("control/log/audit.log")),
        scratch_dir,
        fixture: Some(Fixture {
            supervisor: Mutex::new(supervisor),
            network_namespace: File::open(Path::new("/run/netns").join(&launcher.name))?,
        }),
    })
}

pub(super) fn script(name: &str) -> Command {
    Command::new(repo_root().join("tests/nodes/fixture").join(name))
}

/// The settings of a cluster that this machine can run.
struct Launcher {
    /// The prefix of the cluster's network namespaces and cgroups.
    name: String,
    state: PathBuf,
    programs: PathBuf,
    level: PodSecurity,
}

impl Launcher {
    fn new(level: PodSecurity) -> anyhow::Result<Self> {
        // Only reserves a random name. `supervise` owns the directory, so it never exists without being cleaned up.
        let prefix = format!("kperf-{}-{}-", process::id(), level.as_str());
        let reserved = tempfile::Builder::new().prefix(&prefix).tempdir();
        let reserved = reserved.context("cannot create a temporary directory")?;
        let programs = variable(ASSETS_VARIABLE).unwrap_or_else(|| DEFAULT_PROGRAMS.to_owned());
        let launcher = Self {
            name: reserved.path().file_name().unwrap().display().to_string(),
            state: reserved.path().to_owned(),
            programs: repo_root().join(programs),
            level,
        };
        let check = launcher.script("check").output();
        let check = check.context("cannot run the fixture's `check`")?;
        anyhow::ensure!(
            check.status.success(),
            "this machine cannot run the fixture: {}{}",
            String::from_utf8_lossy(&check.stdout),
            String::from_utf8_lossy(&check.stderr)
        );
        Ok(launcher)
    }

    fn script(&self, name: &str) -> Command {
        let mut command = script(name);
        command
            .env("NAME", &self.name)
            .env("STATE", &self.state)
            .env("PROGRAMS", &self.programs)
            .env("POD_SECURITY", self.level.as_str());
        command
    }

    fn spawn(&self, archives: &[&Path]) -> anyhow::Result<Child> {
        self.script("supervise")
            .args(archives)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            // Signals for the test's process group must not stop the clean-up.
            .process_group(0)
            .spawn()
            .context("cannot run the fixture's `supervise`")
    }
}

#[cfg(test)]
mod tests {

    use super::*;
    use crate::{
        cluster::{restricted, run},
        polling::eventually,
    };

    /// Stops during the start, which is the harder case for `down` and takes only seconds.
    #[test]
    #[ignore = "needs the real-node fixture"]
    fn fixture_is_removed_when_the_test_process_closes_its_pipe() {
        let launcher = Launcher::new(PodSecurity::Privileged).unwrap();
        let mut supervisor = launcher.spawn(&[]).unwrap();
        eventually("the last node has started containerd", || {
            let socket = fs::metadata(launcher.state.join("node3/containerd.sock"));
            socket.map_err(|error| error.to_string())
        });
        let lists = ["cgroups", "namespaces"]
            .map(|list| fs::read_to_string(launcher.state.join(list)).unwrap())
            .concat();
        let mut paths: Vec<&Path> = lists.lines().map(Path::new).collect();
        paths.push(&launcher.state);
        assert!(paths.iter().all(|path| path.exists()), "{paths:?}");

        // `wait` closes stdin. The kernel removes a cgroup only if it has no processes.
        supervisor.wait().unwrap();
        paths.retain(|path| path.exists());
        assert_eq!(paths, [] as [&Path; 0]);
    }

    #[test]
    #[ignore = "needs the real-node fixture"]
    fn fixture_tests_run_in_a_network_namespace_without_a_route_out() {
        let cluster = restricted();
        cluster.require_fixture();
        let mut ip = Command::new("ip");
        let routes = run(ip.args(["route", "show"])).unwrap();
        let destinations: Vec<&str> = routes
            .lines()
            .filter_map(|route| route.split(' ').next())
            .collect();
        let internal = [
            "10.200.0.0/24",
            "10.244.1.0/24",
            "10.244.2.0/24",
            "10.244.3.0/24",
        ];
        assert_eq!(destinations, internal);
    }
}
