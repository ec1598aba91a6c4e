//! Runs the benchmark plugin and reports how it ended.

use std::{
    sync::Arc,
    time::{Duration, UNIX_EPOCH},
};

use kperf_cluster::access::grant::Grant;
use kperf_load::{Stop, request::SourceError, result::Ended};
use kperf_report::Severity;
use kperf_runtime::{
    PluginError,
    benchmark::{BenchmarkHost, RunContext, Verdict},
};

use super::host::Host;
use crate::{load::access, run::Run};

/// How long a plugin may take to return after the run is stopped.
const GRACE: Duration = Duration::from_secs(5);

pub(super) enum End {
    Verdict(Verdict),
    Failed(PluginError),
    TimedOut(Duration),
    Interrupted,
}

/// Runs the plugin until it returns, times out or is interrupted, then terminates the programs that it started.
pub(super) async fn play(host: &Arc<Host>, run: &Run, stop: &Stop) -> End {
    let benchmark = &host.benchmark;
    let plugin = benchmark.plugin.run_benchmark(
        context(run, benchmark.dry_run),
        &benchmark.config,
        Arc::clone(host) as Arc<dyn BenchmarkHost>,
    );
    let end = tokio::select! {
        end = until_its_end(plugin, stop, run.job.timeout) => end,
        () = host.board.show() => End::Interrupted,
        () = host.explain_waits() => End::Interrupted,
    };
    host.programs.end().await;
    end
}

pub(super) fn context(run: &Run, dry_run: bool) -> RunContext {
    let since = run.start.duration_since(UNIX_EPOCH).unwrap_or_default();
    RunContext {
        run_id: run.id.clone(),
        seed: run.seed,
        start_unix_us: u64::try_from(since.as_micros()).unwrap_or(0),
        dry_run,
        labels: run.job.labels.iter().cloned().map(Into::into).collect(),
    }
}

async fn until_its_end(
    plugin: impl Future<Output = Result<Verdict, PluginError>>,
    stop: &Stop,
    timeout: Option<Duration>,
) -> End {
    tokio::pin!(plugin);
    let limit = async {
        match timeout {
            Some(timeout) => {
                tokio::time::sleep(timeout).await;
                timeout
            }
            None => std::future::pending().await,
        }
    };
    let end = tokio::select! {
        result = &mut plugin => return match result {
            _ if stop.is_stopped() => End::Interrupted,
            Ok(verdict) => End::Verdict(verdict),
            Err(error) => End::Failed(error),
        },
        () = stop.stopped() => End::Interrupted,
        timeout = limit => {
            // As after a signal, in-flight requests are awaited and reported.
            stop.stop();
            End::TimedOut(timeout)
        }
    };
    tokio::select! {
        // Ignore the plugin's result, which would only report that the run was stopped.
        _ = &mut plugin => {}
        () = stop.aborted() => {}
        () = tokio::time::sleep(GRACE) => {}
    }
    end
}

impl End {
    pub(super) fn is_pass(&self) -> bool {
        matches!(self, Self::Verdict(verdict) if verdict.passed)
    }

    /// Returns whether the plugin rejected its configuration, in which case nothing was run.
    pub(super) fn is_bad_config(&self) -> bool {
        matches!(self, Self::Failed(error)
            if error.details().plugin_code.as_deref() == Some("invalid-config"))
    }

    /// Adds a finding for this outcome to the report.
    pub(super) fn report(&self, host: &Host) -> Ended {
        let failed = |code: &str, message: String| {
            Ended::Failed(SourceError {
                code: code.to_owned(),
                message,
            })
        };
        let conclude = |severity, code, message| host.reported.conclusion(severity, code, message);
        let info = host.benchmark.plugin.info();
        let name = &info.name;
        match self {
            Self::Verdict(verdict) => {
                let (severity, code, by_default) = match verdict.passed {
                    true => (Severity::Info, "benchmark/passed", "the benchmark passed"),
                    false => (Severity::Error, "benchmark/failed", "the benchmark failed"),
                };
                let message = match &*verdict.message {
                    "" => by_default,
                    message => message,
                };
                conclude(severity, code, format!("{name}: {message}"));
                Ended::Completed
            }
            Self::Failed(error) => {
                let message = error.to_string();
                let details = error.details();
                let code = format!("plugin/{}", details.code);
                conclude(Severity::Error, &code, message.clone());
                let wanted = info.wanted_grants.iter();
                let wanted: Vec<Grant> = wanted.filter_map(|text| text.parse().ok()).collect();
                if details.plugin_code.as_deref() == Some("denied") && !wanted.is_empty() {
                    let flags = access::flags(&wanted);
                    let message =
                        format!("{name} declares that it needs these grants in total: {flags}");
                    conclude(Severity::Info, "access/wanted", message);
                }
                failed(details.code, message)
            }
            Self::TimedOut(timeout) => {
                let message = format!(
                    "{name} timed out after {:.0} s (--timeout)",
                    timeout.as_secs_f64()
                );
                conclude(Severity::Error, "plugin/timeout", message.clone());
                failed("timeout", message)
            }
            Self::Interrupted => Ended::Interrupted,
        }
    }
}
