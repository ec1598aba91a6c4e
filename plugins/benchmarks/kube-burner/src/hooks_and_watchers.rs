//! Hooks (commands that run at fixed points of a job or a run) and watchers (clients that watch objects while a job runs).

use std::collections::BTreeSet;

use kperf_formats::rfc3339;
use kperf_sdk::benchmark::prelude::*;
use workload::{Problems, manifest, ms};

use crate::{
    config_file::{DEFAULT_TIMEOUT_NS, Hook, Job, Watcher},
    names::code,
    object_selector, watch_scope,
};

/// A hook's command is passed to the program as written: `$HOME` is not expanded.
const EXPAND_ENV_VARS: bool = false;

/// One runner sends the requests of all watchers.
const RUNNERS: u32 = 1;
/// The name of every load that holds watches. The report names a phase after its load and its spec, as in
/// `watch Pod beside JOB`.
const WATCH_LOAD: &str = "watch";
/// API servers allow about 100 streams on a connection.
const STREAMS_PER_CONNECTION: u32 = 50;
const LIST_GENERATOR: &str = "stale_list";
const WATCH_GENERATOR: &str = "watch";
/// API servers close a watch after 30 minutes or more.
const HOLD_SECONDS: u32 = 1800;
/// Maximum number of consecutive watches per client. The server rejects a watch of an unknown kind immediately.
const MAX_WATCHES_PER_CLIENT: u32 = 100;

#[derive(Default)]
pub(crate) struct Hooks {
    /// Running background commands, each with its command line.
    background: Vec<(String, run::Program)>,
    /// Programs that the user did not allow. Each is reported only once.
    denied: BTreeSet<String>,
}

impl Hooks {
    /// Runs the hooks of one stage, background commands first. A command that fails or is not allowed counts as a
    /// problem, because the job then does less than configured. As in kube-burner, a failure skips the remaining hooks
    /// of the stage.
    pub(crate) fn run(
        &mut self,
        hooks: &[Hook],
        stage: &str,
        problems: &mut Problems,
    ) -> Result<(), Failure> {
        let hooks = || hooks.iter().filter(|hook| hook.when == stage);
        let background = hooks().filter(|hook| hook.background);
        for hook in background.chain(hooks().filter(|hook| !hook.background)) {
            let has_failed = self.run_one(hook, problems)?;
            if has_failed {
                break;
            }
        }
        Ok(())
    }

    /// Returns true if the command failed.
    pub(crate) fn run_one(
        &mut self,
        hook: &Hook,
        problems: &mut Problems,
    ) -> Result<bool, Failure> {
        let command = hook.cmd.join(" ");
        run::progress(&format!("hook {command}"), 0, 0);
        match run::Program::start(&hook.cmd, EXPAND_ENV_VARS) {
            Ok(program) if hook.background => self.background.push((command, program)),
            Ok(program) => return wait(&command, &program, problems),
            Err(failure) if failure.code == "denied" => {
                let program = hook.cmd.first().cloned().unwrap_or_default();
                if self.denied.insert(program) {
                    let message = format!("hook `{command}` was not run: {}", failure.message);
                    problems.add(code::HOOK_NOT_RUN, message);
                }
            }
            Err(failure) => {
                let message = format!("cannot start hook `{command}`: {}", failure.message);
                problems.add(code::HOOK_FAILED, message);
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Waits for the job's background commands.
    pub(crate) fn finish(&mut self, problems: &mut Problems) -> Result<(), Failure> {
        for (command, program) in self.background.drain(..) {
            run::progress(&format!("wait for hook {command}"), 0, 0);
            wait(&command, &program, problems)?;
        }
        Ok(())
    }
}

/// Returns true if the command failed.
fn wait(command: &str, program: &run::Program, problems: &mut Problems) -> Result<bool, Failure> {
    let exit = program.wait(ms(DEFAULT_TIMEOUT_NS))?;
    let status = match exit.exit_code {
        0 => return Ok(false),
        -1 => "was killed by a signal or timed out after 4 hours".to_owned(),
        code => format!("exited with code {code}"),
    };
    let message = format!("hook `{command}` {status}: {}", exit.output.trim());
    problems.add(code::HOOK_FAILED, message);
    Ok(true)
}

/// The watch phases that run during a job, each with the kind that it watches.
pub(crate) struct Watchers(Vec<(String, load::Phase)>);

impl Watchers {
    /// Returns whether a job has watchers, which are the only load of this benchmark.
    pub(crate) fn exist(jobs: &[Job]) -> bool {
        let mut watchers = jobs.iter().flat_map(|job| &job.watchers);
        watchers.any(|watcher| watcher.replicas > 0)
    }

    /// Has the host compile the watchers' generators, so that no job waits for the compiler.
    pub(crate) fn prepare(jobs: &[Job]) -> Result<(), Failure> {
        if !Self::exist(jobs) {
            return Ok(());
        }
        // The real resource may not be served until an earlier job has created its definition.
        let config = json!({"version": "v1", "resource": "pods"});
        for plugin in [LIST_GENERATOR, WATCH_GENERATOR] {
            let request = json!({"shares": 1, "plugin": plugin, "config": config});
            let spec = json!({"total": 1, "requests": [request]});
            load::validate("watchers", &load_profile(&[spec]), RUNNERS)?;
        }
        Ok(())
    }

    /// Mimics kube-burner's informers: each client lists at the job's rate limit and then watches for changes. Returns
    /// when all lists have completed.
    pub(crate) fn start(job: &Job, start_unix_us: u64) -> Result<Self, Failure> {
        let specs = list_specs(job);
        if specs.is_empty() {
            return Ok(Self(Vec::new()));
        }
        let list_phase = format!("list beside {}", job.name);
        let listed = load::Phase::start(&list_phase, &load_profile(&specs), RUNNERS)?.wait()?;
        warn_on_failures(&list_phase, "lists", &listed);
        let version = recent_resource_version(start_unix_us);
        let active = job.watchers.iter().filter(|watcher| watcher.replicas > 0);
        let started = active.map(|watcher| {
            // A cluster may store events in a separate etcd, which has its own resource versions.
            let version = version.as_ref().filter(|_| watcher.kind != "Event");
            let watches = load_profile(&[watch_spec(job, watcher, version)]);
            let phase = load::Phase::start(WATCH_LOAD, &watches, RUNNERS)?;
            Ok((watcher.kind.clone(), phase))
        });
        started.collect::<Result<_, _>>().map(Self)
    }

    pub(crate) fn stop(self, job: &Job) -> Result<(), Failure> {
        for (kind, phase) in self.0 {
            let phase_name = format!("{WATCH_LOAD} {kind} beside {}", job.name);
            warn_on_failures(&phase_name, "watches", &phase.stop()?);
        }
        Ok(())
    }
}

fn warn_on_failures(phase_name: &str, request_type: &str, outcome: &load::Outcome) {
    if outcome.failed > 0 {
        let message = format!(
            "phase `{phase_name}`: {} of {} {request_type} failed; see the errors of this phase in the report",
            outcome.failed, outcome.sent
        );
        findings::warning(code::WATCH_FAILED, &message);
    }
}

fn load_profile(specs: &[Value]) -> String {
    json!({"version": 1, "specs": specs}).to_string()
}

/// Builds a load spec that sends one request per client.
fn load_spec(watcher: &Watcher, plugin: &str, clients: u32) -> Value {
    let api_version = match &*watcher.api_version {
        "" => "v1",
        api_version => api_version,
    };
    let discovered = object_selector::discover_resource(&manifest::Kind {
        api_version: api_version.to_owned(),
        kind: watcher.kind.clone(),
    });
    let kind = discovered
        .as_ref()
        .map_or(&watcher.kind, |resource| &resource.kind);
    let namespace = watch_scope::namespace(&Kind::new(api_version, &**kind));
    // Requests for an unknown kind fail, which causes a warning.
    let resource = discovered.map_or_else(|| watcher.kind.to_lowercase(), |resource| resource.name);
    let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
    let selector: Vec<String> = watcher
        .label_selector
        .iter()
        .map(|(key, value)| format!("{key}={value}"))
        .collect();
    json!({
        "contentType": "json",
        "total": clients,
        "client": clients,
        "conns": clients.div_ceil(STREAMS_PER_CONNECTION),
        "requests": [{"shares": 1, "plugin": plugin, "config": {
            "group": group,
            "version": version,
            "resource": resource,
            "namespace": namespace,
            "selector": selector.join(","),
        }}],
    })
}

/// Load specs for the initial lists: up to `burst` lists are sent at once, and the remainder at the job's QPS.
fn list_specs(job: &Job) -> Vec<Value> {
    let mut burst = u32::try_from(job.effective_burst()).unwrap_or(u32::MAX);
    let unpaced_rate = 0.0;
    let mut specs = Vec::new();
    for watcher in &job.watchers {
        let burst_clients = burst.min(watcher.replicas);
        burst -= burst_clients;
        for (clients, rate) in [
            (burst_clients, unpaced_rate),
            (watcher.replicas - burst_clients, job.effective_qps()),
        ] {
            let mut spec = load_spec(watcher, LIST_GENERATOR, clients);
            spec["rate"] = rate.into();
            specs.extend((clients > 0).then_some(spec));
        }
    }
    // A load reuses the connections of its first spec, so every spec needs the maximum.
    let max_conns = specs.iter().filter_map(|spec| spec["conns"].as_u64()).max();
    for spec in &mut specs {
        spec["conns"] = max_conns.into();
    }
    specs
}

/// The first watch of each client starts from `version`. Later watches, and all watches if there is no version, first
/// receive all existing objects again.
fn watch_spec(job: &Job, watcher: &Watcher, version: Option<&String>) -> Value {
    let mut spec = load_spec(watcher, WATCH_GENERATOR, watcher.replicas);
    spec["name"] = format!("{} beside {}", watcher.kind, job.name).into();
    spec["total"] = watcher
        .replicas
        .saturating_mul(MAX_WATCHES_PER_CLIENT)
        .into();
    let config = &mut spec["requests"][0]["config"];
    config["holdSeconds"] = HOLD_SECONDS.into();
    if let Some(version) = version {
        config["resourceVersion"] = version.as_str().into();
        // `resumed` is the number of watches that start from `resourceVersion`.
        config["resumed"] = watcher.replicas.into();
    }
    spec
}

/// Returns a resource version that is at most a minute old. Control planes renew their leases every few seconds.
fn recent_resource_version(start_unix_us: u64) -> Option<String> {
    let now_s = (start_unix_us + run::now_ns() / 1000) / 1_000_000;
    let minute_ago = rfc3339::format_seconds(u128::from(now_s.saturating_sub(60)));
    let lease = Kind::new("coordination.k8s.io/v1", "Lease");
    let leases = cluster::list(&lease, &Scope::namespace("kube-system")).ok()?;
    let versions = leases.iter().filter_map(|lease| {
        let lease: Value = serde_json::from_str(lease).ok()?;
        let is_recent = lease["spec"]["renewTime"].as_str()? > &*minute_ago;
        let version = lease["metadata"]["resourceVersion"].as_str()?;
        version.parse::<u64>().ok().filter(|_| is_recent)
    });
    versions.max().map(|version| version.to_string())
}
