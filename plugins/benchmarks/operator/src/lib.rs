//! The `operator` benchmark: creates, updates and deletes objects, in batches or as a steady flow, and measures how long their
//! controller takes to reconcile each change.
//!
//! The input is an [`OperatorFile`]. [`operator_workload`] has the measurement, which `search` shares.

use kperf_sdk::benchmark::prelude::*;
use operator_workload::{Measurement, OperatorFile, OperatorWorkload, names::code};

struct OperatorBenchmark;

impl Benchmark for OperatorBenchmark {
    type Config = OperatorFile;

    fn wanted_grants() -> Vec<String> {
        // An operator file may create objects of any kind, and name any Service or pod as its metrics endpoint.
        let grants = [
            "*:*.*",
            "*:*.rbac.authorization.k8s.io",
            "create,list:secrets",
            "get:services/proxy",
            "get:pods/proxy",
        ];
        grants.map(str::to_owned).to_vec()
    }

    fn run(context: RunContext, file: OperatorFile) -> Result<Verdict, Failure> {
        let thresholds = run::thresholds()
            .into_iter()
            .map(|threshold| threshold.expression);
        let workload = OperatorWorkload::new(&context, &file, thresholds.collect())?;
        workload.check_run()?;
        workload.declare_changes(&context);
        run::describe(&file.operator);
        if context.dry_run {
            workload.preview(&workload.describe_arrivals());
            return Ok(Verdict::passed("nothing was created"));
        }
        run::apply_setup()?;
        let measurement = workload.measure()?;
        let mut verdict = conclude(&measurement);
        if let Some(diagnosis) = workload.diagnose(&measurement) {
            diagnosis.report();
            verdict.message = format!("{}. Bottleneck: {diagnosis}", verdict.message);
            if diagnosis.needs_limiter_metric() {
                verdict.message.push_str(
                    ". Alternatively, use `kperf-host search`, or export `rest_client_rate_limiter_duration_seconds` from the controller",
                );
            }
        }
        Ok(verdict)
    }
}

fn conclude(measurement: &Measurement) -> Verdict {
    let Measurement {
        planned,
        failed,
        unfinished,
        problems,
        undelivered,
        unobserved,
        ..
    } = measurement;
    // The host lets no run pass that has an inconclusive threshold.
    for (subject, reason) in [
        ("planned creates", undelivered.as_ref()),
        ("watch events", unobserved.first()),
    ] {
        if let Some(reason) = reason {
            run::report_threshold(subject, ThresholdStatus::Inconclusive, reason);
        }
    }
    for problem in problems {
        let report = if problem.is_tolerated {
            findings::warning
        } else {
            findings::error
        };
        report(code::OBJECTS_MISSING, &problem.message);
    }
    let objects = kperf_text::count(*planned, "object");
    match problems.iter().find(|problem| !problem.is_tolerated) {
        Some(problem) => Verdict::failed(&problem.message),
        None if *planned == 0 => Verdict::failed("no object arrived; raise `rate` or `duration`"),
        None if problems.is_empty() => Verdict::passed(format!(
            "the controller reconciled every change of {objects}"
        )),
        None => Verdict::passed(format!(
            "of {objects}, {} completed, {failed} failed and {unfinished} did not finish",
            planned - measurement.incomplete
        )),
    }
}

kperf_sdk::export_benchmark!(OperatorBenchmark);
