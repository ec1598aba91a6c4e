//! Overhead of a runner group on a real API server and on the launcher.
//!
//! The launcher is the real binary: `rg run`, then `rg result`. The runners are tasks in this process, because one
//! machine cannot run a thousand pods. Each runner has its own connection, and uses the real runner code to synchronise
//! its start with the others and to deliver a report. It sends no load.

use std::{
    path::{Path, PathBuf},
    thread,
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

use anyhow::{Context as _, anyhow};
use kperf_cluster::{TargetSource, api::Cluster, resolve};
use kperf_control_plane::{ControlPlane, Options};
use kperf_engine::StopSignal;
use kperf_pods::{
    ClusterStore, PodState, StatusMessage, Store,
    runner_group::{NAMESPACE, Plan, agree_on_start, list_groups},
};
use kperf_tests::Kperf;
use tokio::{runtime::Runtime, sync::watch, task::JoinSet, time::sleep};

use crate::process_measurement::run_monitored;

/// The Job controller creates 20 pods per second.
const POD_CREATION_INTERVAL: Duration = Duration::from_millis(50);
/// The time between the synchronised start and the delivery of the reports.
const LOAD_DURATION: Duration = Duration::from_secs(10);
const PROFILE: &str = "{version: 1, specs: [{total: 10000, conns: 2, client: 10, requests: [\
    {shares: 8, staleGet: {version: v1, resource: nodes, name: node-1}}, \
    {shares: 1, quorumGet: {version: v1, resource: nodes, name: node-2}}, \
    {shares: 1, staleList: {version: v1, resource: namespaces}}]}]}";

/// Generates reports like those of a large runner group: the report of one real run, with a distinct run ID per runner.
pub(crate) struct ReportTemplate {
    text: String,
    run_id: String,
}

impl ReportTemplate {
    pub(crate) fn new(kperf: &Kperf) -> Self {
        kperf.write("profile.yaml", PROFILE);
        let command_line = "run profile.yaml --sim --server-metrics=off --output=json=one.json --output-set=json.compact=true \
                   --output-set=json.derivedHistograms=false --output-set=json.intervals=false";
        let _ = kperf
            .run(&Vec::from_iter(command_line.split(' ')))
            .assert_exit_code(0);
        let report = kperf.json("one.json");
        Self {
            text: report.to_string(),
            run_id: report["run_id"].as_str().unwrap_or_default().to_owned(),
        }
    }

    pub(crate) fn for_runner(&self, runner: u64) -> String {
        let run_id = format!("{}-{runner}", self.run_id);
        self.text.replace(&self.run_id, &run_id)
    }
}

pub(crate) fn runners(program: &Path, counts: &[u32]) -> anyhow::Result<()> {
    let kperf = Kperf::new(program);
    let reports = ReportTemplate::new(&kperf);
    for &count in counts {
        println!("{count} runners");
        measure_group(&kperf, &reports, count)?;
    }
    Ok(())
}

fn measure_group(kperf: &Kperf, reports: &ReportTemplate, count: u32) -> anyhow::Result<()> {
    let control_plane = ControlPlane::start(Options::api_server().dedicated())?;
    let launcher = |arguments: &[&str]| {
        let mut command = kperf.command(arguments);
        command.arg("--kubeconfig").arg(control_plane.kubeconfig());
        let (usage, peak_kib) = run_monitored(&mut command, |_| {})?;
        let (name, cpu) = (arguments[..2].join(" "), usage.cpu_seconds());
        println!(
            "  launcher, {name}: {cpu:.2} s CPU, {} MiB",
            peak_kib / 1024
        );
        anyhow::Ok(())
    };
    kperf.write(
        "group.yaml",
        &format!("{{count: {count}, loadProfile: {PROFILE}}}"),
    );
    let mut server_usage = ServerUsage::scrape(&control_plane)?;
    thread::sleep(LOAD_DURATION);
    server_usage.print("idle")?;
    launcher(&[
        "rg",
        "run",
        "--runner-image=none",
        "--runnergroup=group.yaml",
    ])?;
    server_usage.print("creation")?;

    let runtime = Runtime::new()?;
    let plan = runtime.block_on(async {
        let cluster = connect(control_plane.kubeconfig()).await?;
        let group = list_groups(&cluster, NAMESPACE)
            .await?
            .pop()
            .context("runner group not found")?;
        anyhow::Ok(group.plan(&cluster).await?)
    })?;
    let (start, mut started) = watch::channel(false);
    let mut runners = JoinSet::new();
    for index in 0..count {
        let runner = Runner {
            index,
            plan: plan.clone(),
            report: reports.for_runner(index.into()),
            start: start.clone(),
        };
        runners.spawn_on(runner.run(control_plane.kubeconfig()), runtime.handle());
    }
    drop(start);
    thread::scope(|scope| {
        let result = scope.spawn(|| launcher(&["rg", "result"]));
        runtime.block_on(started.changed())?;
        server_usage.print("start barrier")?;
        thread::sleep(LOAD_DURATION);
        server_usage.print("during the load")?;
        let start_delays = runtime.block_on(runners.join_all());
        let start_delays = start_delays
            .into_iter()
            .collect::<anyhow::Result<Vec<_>>>()?;
        result
            .join()
            .map_err(|_| anyhow!("the launcher thread panicked"))??;
        server_usage.print("reports")?;
        let max_delay = start_delays.into_iter().max().unwrap_or_default();
        println!(
            "  all runners received the start time in time; the last started {max_delay:.1?} late"
        );
        Ok(())
    })
}

async fn connect(kubeconfig: PathBuf) -> anyhow::Result<Cluster> {
    let source = TargetSource::Kubeconfig {
        path: Some(kubeconfig),
        context: None,
    };
    Cluster::new(&resolve(&source).await?.target).map_err(|error| anyhow!("{error}"))
}

struct Runner {
    index: u32,
    plan: Plan,
    report: String,
    /// Set when the load starts.
    start: watch::Sender<bool>,
}

impl Runner {
    /// Returns the delay between the agreed start time and the runner's actual start.
    async fn run(self, kubeconfig: PathBuf) -> anyhow::Result<Duration> {
        let Self { index, plan, .. } = &self;
        sleep(POD_CREATION_INTERVAL * *index).await;
        let cluster = connect(kubeconfig).await?;
        let store = Store::Cluster(ClusterStore::new(
            cluster,
            NAMESPACE,
            &plan.name,
            StopSignal::new(),
        ));
        let mut mail = StatusMessage::new(PodState::Done, format!("runner-{index}"), "");
        mail.clock_ahead_ms = store.clock_ahead_ms().await;
        let start = agree_on_start(&store, plan, *index, &mail, None, &StopSignal::new()).await?;
        let start = UNIX_EPOCH + Duration::from_micros(start.start_unix_us);
        sleep(start.duration_since(SystemTime::now())?).await;
        let start_delay = start.elapsed().unwrap_or_default();
        self.start.send_replace(true);
        sleep(LOAD_DURATION + store.delivery_delay(*index)).await;
        let report = Some(self.report.as_bytes());
        store
            .deliver(*index, plan.report_parts, mail, report)
            .await?;
        Ok(start_delay)
    }
}

/// Snapshot of the API server's counters, for printing their increase since the previous snapshot.
struct ServerUsage<'a> {
    control_plane: &'a ControlPlane,
    since: Instant,
    counters: [f64; 3],
}

impl<'a> ServerUsage<'a> {
    fn scrape(control_plane: &'a ControlPlane) -> anyhow::Result<Self> {
        let metrics = control_plane
            .client()?
            .get("/metrics")?
            .error_for_status()?
            .text;
        let names = [
            "process_cpu_seconds_total",
            "apiserver_request_total",
            "apiserver_response_sizes_sum",
        ];
        let counters = names.map(|name| {
            let lines = metrics.lines().filter(|line| line.starts_with(name));
            let values = lines.filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok());
            values.sum()
        });
        Ok(Self {
            control_plane,
            since: Instant::now(),
            counters,
        })
    }

    fn print(&mut self, stage: &str) -> anyhow::Result<()> {
        let now = Self::scrape(self.control_plane)?;
        let [cpu, requests, bytes] = std::array::from_fn(|i| now.counters[i] - self.counters[i]);
        println!(
            "  API server, {stage:<16} {:>6.1} s {requests:>7} requests {:>7.1} MB read {cpu:>6.2} s CPU",
            (now.since - self.since).as_secs_f64(),
            bytes / 1e6,
        );
        *self = now;
        Ok(())
    }
}
