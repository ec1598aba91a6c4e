//! Exporter plugins get intervals during the run and the whole report at its end, never on the hot path.
//!
//! Exporters live on one thread of their own. One that fails is named in the result and does not touch
//! the others, the run, or the terminal summary.

use std::{path::PathBuf, sync::Arc};

use anyhow::{Context as _, anyhow};
use kperf_load::result::Interval;
use kperf_report as report;
use kperf_results::{intervals::Intervals, measured};
use kperf_runtime::{BeginContext, Exporter, Plugin, Reports};
use tokio::sync::mpsc;

use crate::{
    output::sink::{Destination, ExporterSink},
    process::{
        exit::{Exit, Failed, OrExit as _},
        new_file,
        waiter::Waiter,
    },
    terminal,
};

/// One `--output`: an exporter, its configuration and where it writes.
pub struct ExportTarget {
    /// As written in `--output`, without the destination.
    pub name: String,
    pub plugin: Arc<Plugin>,
    pub config: serde_json::Value,
    pub destination: Destination,
    pub is_bundled: bool,
}

impl ExportTarget {
    pub fn check(&self) -> Result<(), Failed> {
        self.destination.check().map_err(|failure| {
            Exit::Usage.because(anyhow!(
                "{}: {}; name another place",
                kperf_text::flag("--output", &self.name),
                failure.message
            ))
        })
    }
}

/// What became of the outputs.
#[derive(Default)]
#[must_use]
pub struct Delivered {
    /// Names of outputs that were not wholly written, each with the reason.
    failures: Vec<(String, String)>,
    /// Names the file with a report that could not be delivered, and the command that delivers it again.
    kept: Option<String>,
}

enum Message {
    Interval(Box<report::Interval>),
    /// The report, and the runs that it compares if it is a comparison.
    Finish(Box<report::Report>, Vec<report::Report>),
}

pub struct Exports {
    messages: mpsc::UnboundedSender<Message>,
    thread: Option<std::thread::JoinHandle<Delivered>>,
    are_on_stdout: bool,
}

impl Exports {
    /// Opens every exporter, so that a wrong configuration, and a place that cannot be written, are known before anything
    /// is measured.
    pub fn begin(outputs: Vec<ExportTarget>, run_id: &str) -> Result<Self, Failed> {
        outputs.iter().try_for_each(ExportTarget::check)?;
        let (messages, inbox) = mpsc::unbounded_channel();
        let mut exports = Self {
            messages,
            thread: None,
            are_on_stdout: outputs.iter().any(|output| output.destination.is_stdout()),
        };
        if outputs.is_empty() {
            return Ok(exports);
        }
        let (begun, wait_begun) = std::sync::mpsc::channel();
        let run_id = run_id.to_owned();
        let thread = std::thread::Builder::new()
            .name("exporters".to_owned())
            .spawn(move || work(outputs, &run_id, &begun, inbox))
            .context("cannot start the thread of the exporters")
            .or_exit(Exit::Failure)?;
        exports.thread = Some(thread);
        wait_begun
            .recv()
            .context("the thread of the exporters ended before it began")
            .or_exit(Exit::Failure)?
            .or_exit(Exit::Plugin)?;
        Ok(exports)
    }

    /// True if an exporter writes to standard output: text for people goes to standard error then.
    pub fn are_on_stdout(&self) -> bool {
        self.are_on_stdout
    }

    /// Takes the intervals that the engine measures.
    pub fn feed(&self) -> Feed {
        Feed(self.thread.is_some().then(|| self.messages.clone()))
    }

    /// Hands the report to every exporter and waits for them.
    pub fn finish(self, report: report::Report) -> Delivered {
        self.finish_comparison(report, Vec::new())
    }

    /// Hands over the runs that a comparison is about, too, for exporters that show them.
    pub fn finish_comparison(
        mut self,
        report: report::Report,
        runs: Vec<report::Report>,
    ) -> Delivered {
        let Some(thread) = self.thread.take() else {
            return Delivered::default();
        };
        self.messages
            .send(Message::Finish(Box::new(report), runs))
            .ok();
        let panicked = |_| Delivered::none("the thread of the exporters panicked".to_owned());
        thread.join().unwrap_or_else(panicked)
    }
}

/// The thread of the exporters. Says through `begun` that all are open, or why one is not.
fn work(
    outputs: Vec<ExportTarget>,
    run_id: &str,
    begun: &std::sync::mpsc::Sender<anyhow::Result<()>>,
    inbox: mpsc::UnboundedReceiver<Message>,
) -> Delivered {
    let opened = Waiter::new().and_then(|waiter| {
        let open = waiter.wait(async {
            let mut open = Vec::with_capacity(outputs.len());
            for output in outputs {
                open.push(Open::begin(output, run_id).await?);
            }
            anyhow::Ok(open)
        })?;
        Ok((waiter, open))
    });
    match opened {
        Ok((waiter, open)) => {
            begun.send(Ok(())).ok();
            waiter.wait(serve(open, inbox))
        }
        Err(error) => {
            begun.send(Err(error)).ok();
            Delivered::default()
        }
    }
}

impl Delivered {
    fn none(why: String) -> Self {
        Self {
            failures: vec![("all".to_owned(), why)],
            kept: None,
        }
    }
    /// Says which outputs failed, and where the report is instead. Returns true if none did.
    #[must_use]
    pub fn say_failures(&self) -> bool {
        for (name, why) in &self.failures {
            terminal::say(format_args!("output {name}: {why}"));
        }
        if let Some(kept) = &self.kept {
            terminal::say(kept);
        }
        self.failures.is_empty()
    }
}

/// Hands intervals to the exporters, if there are any. Never waits for them.
#[derive(Clone)]
pub struct Feed(Option<mpsc::UnboundedSender<Message>>);

impl Feed {
    pub fn interval(&self, measured: &Interval) {
        if let Some(messages) = &self.0 {
            // As measured, a waiting interval would take a hundred times the memory.
            let interval = Box::new(measured::interval(measured));
            // A closed inbox means the thread is gone; `finish` says so.
            messages.send(Message::Interval(interval)).ok();
        }
    }
}

struct Open {
    name: String,
    exporter: Exporter,
    sinks: Arc<ExporterSink>,
    writes_whole_report: bool,
    failure: Option<String>,
}

impl Open {
    async fn begin(output: ExportTarget, run_id: &str) -> anyhow::Result<Self> {
        let context = BeginContext {
            run_id: run_id.to_owned(),
            sink: ExporterSink::NAME.to_owned(),
            sink_kind: output.destination.kind().to_owned(),
            labels: Vec::new(),
        };
        let mut sinks = ExporterSink::new(output.destination);
        if !output.is_bundled {
            sinks = sinks.of_stranger(run_id);
        }
        if let Err(failure) = sinks.reach().await {
            terminal::say(format_args!(
                "warning: output {}: {}; if that stays so, the report is kept in a file",
                output.name, failure.message
            ));
        }
        let sinks = Arc::new(sinks);
        let exporter = output
            .plugin
            .open_exporter(context, &output.config, sinks.clone())
            .await
            .with_context(|| format!("output {}", output.name))?;
        Ok(Self {
            writes_whole_report: output.plugin.info().name == "json",
            name: output.name,
            exporter,
            sinks,
            failure: None,
        })
    }
}

async fn serve(mut open: Vec<Open>, mut inbox: mpsc::UnboundedReceiver<Message>) -> Delivered {
    let mut all = Intervals::default();
    let mut count = 0;
    while let Some(message) = inbox.recv().await {
        // Exporters that are slower than the run get several intervals at once.
        let mut batch = Vec::new();
        let mut next = Some(message);
        let mut whole = None;
        while let Some(message) = next {
            let mut interval = match message {
                Message::Interval(interval) => *interval,
                Message::Finish(report, runs) => {
                    whole = Some((report, runs));
                    break;
                }
            };
            interval.index = count;
            count += 1;
            batch.push(interval);
            next = inbox.try_recv().ok();
        }
        for output in open.iter_mut().filter(|output| output.failure.is_none()) {
            if !batch.is_empty()
                && let Err(error) = output.exporter.intervals(&batch).await
            {
                output.failure = Some(error.to_string());
            }
        }
        batch.into_iter().for_each(|interval| all.push(interval));
        if let Some((mut report, runs)) = whole {
            if report.intervals.is_empty() {
                report.intervals = all.into_all();
            }
            let reports = std::iter::once(*report).chain(runs);
            return finish(open, reports.collect()).await;
        }
    }
    // The run gave up before its end; there is nothing to write.
    Delivered::default()
}

async fn finish(open: Vec<Open>, reports: Vec<report::Report>) -> Delivered {
    let reports = match Reports::new(reports) {
        Ok(reports) => Arc::new(reports),
        Err(error) => {
            return Delivered::none(format!("the report cannot be written as JSON: {error}"));
        }
    };
    let mut failures = Vec::new();
    let mut is_kept = false;
    for mut output in open {
        let finished = output.exporter.finish(&reports).await;
        let last = finished.err().map(|error| error.to_string());
        let refused = output.sinks.refused().map(str::to_owned);
        let mut messages: Vec<String> = Vec::new();
        for message in [output.failure, last, refused].into_iter().flatten() {
            // An exporter that fails because of a refusal quotes it.
            if !messages.iter().any(|known| known.contains(&message)) {
                messages.push(message);
            }
        }
        if messages.is_empty() {
            is_kept |= output.writes_whole_report;
        } else {
            failures.push((output.name, messages.join("; then ")));
        }
    }
    let is_lost = !failures.is_empty() && !is_kept;
    let lost = is_lost.then(|| reports.first()).flatten();
    Delivered {
        kept: lost.map(|report| keep(&report)),
        failures,
    }
}

/// Writes a report that could not be delivered to a file of its own, and says where it is.
pub fn keep(report: &report::Report) -> String {
    let name = format!("kperf-host-{}.json", report.run_id);
    let places = [PathBuf::from(&name), std::env::temp_dir().join(&name)];
    let text = serde_json::to_vec(report).unwrap_or_default();
    let written = places
        .iter()
        .find(|path| new_file::replace(path, &text).is_ok());
    match written {
        Some(path) => {
            let path = kperf_text::word(path.to_string_lossy());
            format!(
                "the report is kept in {path}; `merge {path} --output …` delivers that of a load again"
            )
        }
        None => {
            "the report is lost: neither this folder nor that for temporary files can be written"
                .to_owned()
        }
    }
}
