//! The document that kperf's `bench` prints: `{description, loadSpec, result, info}`.
//!
//! The `kperf_json` exporter writes `result`, so that kperf's metrics are computed in one place. `result` covers only
//! the loads, not the changes that the benchmark makes to the cluster meanwhile.

use std::{collections::BTreeMap, net::SocketAddr, sync::Arc, time::Duration};

use anyhow::{Context as _, anyhow};
use kperf_cluster::server_metrics::Scraper;
use kperf_engine::config::Target;
use kperf_process::shutdown::Shutdown;
use kperf_report as report;
use kperf_results::report_builder::{self, ExtraResults, MeasuredPhase, RunMetadata};
use kperf_run::output::sink::{Destination, ExporterSink};
use kperf_runtime::{
    BeginContext, BoxFuture, Delivery, Failure, OpenFile, Plugin, Receipt, Reports, Sinks, failure,
};
use parking_lot::Mutex;
use serde_json::{Map, Value, json};

use super::result_recorder::{RunInfo, fact_name};

/// Settings for writing a result in kperf's format, in addition to the other outputs.
pub struct KperfResult {
    /// The exporter `kperf_json`.
    pub exporter: Arc<Plugin>,
    pub destination: Destination,
    /// Labels of the nodes on which runners may run. Only copied into the document.
    pub node_affinity: BTreeMap<String, Vec<String>>,
    /// Whether the other outputs also receive the raw exchanges.
    pub raw_data: bool,
}

/// The key in `info` that the host reserves for itself.
const APISERVER_KEY: &str = "apiserver";

/// CPU cores of each API server instance, by address. `None` if no instance reports them.
type Cores = Option<BTreeMap<String, u32>>;

/// The cores before the benchmark, and the scraper for the cores after it.
pub(super) struct CoreCounts {
    scraper: Scraper,
    shutdown: Shutdown,
    before: Cores,
}

impl CoreCounts {
    pub(super) async fn scrape(target: &Target, shutdown: &Shutdown) -> Self {
        let scraper = Scraper::discover(target).await;
        let before = scrape_cores(&scraper, shutdown).await;
        Self {
            scraper,
            shutdown: shutdown.clone(),
            before,
        }
    }
}

async fn scrape_cores(scraper: &Scraper, shutdown: &Shutdown) -> Cores {
    let by_address: BTreeMap<String, u32> = shutdown
        .with_grace(Duration::from_secs(2), scraper.scrape())
        .await?
        .cores()
        .into_iter()
        .filter_map(|(instance, cores)| {
            let address = instance
                .parse::<SocketAddr>()
                .map_or(instance, |address| address.ip().to_string());
            Some((address, cores?))
        })
        .collect();
    (!by_address.is_empty()).then_some(by_address)
}

impl KperfResult {
    pub(super) async fn write(
        &self,
        facts: &RunMetadata,
        mut phases: Vec<MeasuredPhase>,
        run_info: &RunInfo,
        cores: CoreCounts,
    ) -> anyhow::Result<()> {
        let cores = (
            &cores.before,
            &scrape_cores(&cores.scraper, &cores.shutdown).await,
        );
        phases.retain(MeasuredPhase::is_load);
        let load_report = report_builder::build(facts, &phases, ExtraResults::default());
        let result = self.render_result(load_report).await?;
        let text = render_document(
            &run_info.description,
            &self.load_spec(run_info),
            &result,
            &info(run_info, cores),
        );
        let sink = ExporterSink::new(self.destination.clone());
        let mut output = sink
            .open(ExporterSink::NAME, "")
            .map_err(|failure| anyhow!("{}: {}", self.destination, failure.message))?;
        output
            .write(text.as_bytes())
            .and_then(|()| output.finish())
            .map_err(|failure| anyhow!("{}: {}", self.destination, failure.message))
    }

    /// Renders the report in kperf's format for a runner group.
    async fn render_result(&self, load_report: report::Report) -> anyhow::Result<String> {
        let config = self
            .exporter
            .resolve_config(Some(json!({"format": "group"})))?;
        let context = BeginContext {
            run_id: load_report.run_id.clone(),
            sink: ExporterSink::NAME.to_owned(),
            sink_kind: "stdout".to_owned(),
            ..BeginContext::default()
        };
        let memory_sink = Arc::new(MemorySink::default());
        let mut exporter = self
            .exporter
            .open_exporter(context, &config, Arc::clone(&memory_sink) as Arc<dyn Sinks>)
            .await?;
        exporter
            .finish(&Arc::new(Reports::new(vec![load_report])?))
            .await?;
        let bytes = std::mem::take(&mut *memory_sink.0.lock());
        String::from_utf8(bytes).context("the exporter's output is not valid UTF-8")
    }

    /// Describes the load as a runner group spec: a list for several loads, and null for none.
    fn load_spec(&self, run_info: &RunInfo) -> Value {
        let mut specs: Vec<Value> = run_info
            .loads
            .iter()
            .map(|load| {
                let mut spec = Map::new();
                spec.insert("count".to_owned(), load.runners.into());
                spec.insert("loadProfile".to_owned(), with_legacy_spec(&load.profile));
                if !self.node_affinity.is_empty() {
                    spec.insert("nodeAffinity".to_owned(), json!(self.node_affinity));
                }
                Value::Object(spec)
            })
            .collect();
        match specs.len() {
            0 => Value::Null,
            1 => specs.remove(0),
            _ => Value::Array(specs),
        }
    }
}

/// Adds the single `spec` field of older kperf versions, which pipelines still read.
fn with_legacy_spec(profile: &Value) -> Value {
    let mut profile = profile.clone();
    let single_spec = match profile.get("specs").and_then(Value::as_array) {
        Some(specs) if specs.len() == 1 => specs.first().cloned(),
        _ => None,
    };
    if let (Some(fields), Some(spec)) = (profile.as_object_mut(), single_spec) {
        fields.insert("spec".to_owned(), spec);
    }
    profile
}

fn info(run_info: &RunInfo, (before, after): (&Cores, &Cores)) -> Value {
    let mut info: Map<String, Value> = run_info
        .facts
        .iter()
        .map(|(name, fact)| (fact_name(name, name == APISERVER_KEY), fact.clone()))
        .collect();
    info.insert(
        APISERVER_KEY.to_owned(),
        json!({"cores": {"before": before, "after": after}}),
    );
    if !run_info.runners.is_empty() {
        let runners: Vec<Value> = run_info
            .runners
            .iter()
            .map(|group| {
                json!({
                    "load": group.load, "place": group.placement, "count": group.count,
                    "reported": group.reported, "startSkewSeconds": group.start_skew_seconds,
                })
            })
            .collect();
        info.insert("runners".to_owned(), runners.into());
    }
    Value::Object(info)
}

/// Renders the document with kperf's key order and indentation.
fn render_document(description: &str, load_spec: &Value, result: &str, info: &Value) -> String {
    let indented = |text: &str| text.trim_end().replace('\n', "\n  ");
    let parts = [
        ("description", format!("{:#}", Value::from(description))),
        ("loadSpec", indented(&format!("{load_spec:#}"))),
        ("result", indented(result)),
        ("info", indented(&format!("{info:#}"))),
    ];
    let lines: Vec<String> = parts
        .iter()
        .map(|(key, value)| format!("  \"{key}\": {value}"))
        .collect();
    format!("{{\n{}\n}}\n", lines.join(",\n"))
}

/// Holds the most recently finished file.
#[derive(Default)]
struct MemorySink(Arc<Mutex<Vec<u8>>>);

struct MemoryFile {
    bytes: Vec<u8>,
    destination: Arc<Mutex<Vec<u8>>>,
}

impl Sinks for MemorySink {
    fn open(&self, _: &str, _: &str) -> Result<Box<dyn OpenFile>, Failure> {
        Ok(Box::new(MemoryFile {
            bytes: Vec::new(),
            destination: Arc::clone(&self.0),
        }))
    }

    fn send<'a>(&'a self, _: &'a str, _: Delivery) -> BoxFuture<'a, Result<Receipt, Failure>> {
        Box::pin(async {
            Err(failure(
                "wrong-kind",
                "cannot send a request: this sink is not a URL",
            ))
        })
    }
}

impl OpenFile for MemoryFile {
    fn write(&mut self, chunk: &[u8]) -> Result<(), Failure> {
        self.bytes.extend_from_slice(chunk);
        Ok(())
    }

    fn finish(self: Box<Self>) -> Result<(), Failure> {
        *self.destination.lock() = self.bytes;
        Ok(())
    }
}

#[cfg(test)]
mod tests;
