//! The `operator` benchmark: creates, updates and deletes objects at a fixed rate, and measures how long their
//! controller takes to reconcile each change.
//!
//! The input is an [`OperatorFile`]. [`operator_workload`] has the measurement, which `search` shares, and lists the
//! results.

use kperf_sdk::benchmark::prelude::*;
use operator_workload::{OperatorFile, OperatorWorkload, names::code};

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
        let workload = OperatorWorkload::new(&context, &file)?;
        run::describe(&file.operator);
        if context.dry_run {
            let rate = match file.rate {
                0.0 => "without a rate limit".to_owned(),
                rate => format!("at {rate} per second"),
            };
            let objects = kperf_text::count(file.count, "object");
            workload.preview(&format!("{objects} {rate}"));
            return Ok(Verdict::passed("nothing was created"));
        }
        run::apply_setup()?;
        let measurement = workload.measure(file.count, file.rate, None)?;
        for problem in &measurement.problems {
            findings::error(code::OBJECTS_MISSING, problem);
        }
        Ok(match measurement.problems.into_iter().next() {
            Some(problem) => Verdict::failed(problem),
            None => Verdict::passed(format!(
                "the controller reconciled every change of {}",
                kperf_text::count(file.count, "object")
            )),
        })
    }
}

kperf_sdk::export_benchmark!(OperatorBenchmark);
