//! What the jobs would do, in a sentence for each thing.

use kperf_sdk::benchmark::prelude::*;

use crate::{execute::Work, observe, preload, source::Source};

pub(crate) fn run(context: &RunContext, source: &Source) -> Result<(), Failure> {
    if source.file.jobs.is_empty() {
        say(&observe::described(&source.file));
    }
    for (job, templates) in source.file.jobs.iter().zip(&source.templates) {
        for line in describe(&context.run_id, Work { job, templates })? {
            say(&line);
        }
    }
    Ok(())
}

fn say(line: &str) {
    run::progress(line, 0, 0);
    run::report_finding("info", "dry-run", line);
}

fn describe(run_id: &str, work: Work<'_>) -> Result<Vec<String>, Failure> {
    let Work { job, templates } = work;
    let mut lines = vec![format!(
        "job {}: {} {} iteration(s), {} objects a second",
        job.name,
        job.job_type,
        job.job_iterations,
        job.per_sec()
    )];
    if preload::is_due(&work) {
        let images: Vec<String> = preload::images(work, run_id)?.into_iter().collect();
        let line = format!(
            "job {}: pull {} to all nodes first (preLoadImages)",
            job.name,
            images.join(", ")
        );
        lines.extend((!images.is_empty()).then_some(line));
    }
    let hooks = job.hooks.iter();
    lines.extend(hooks.map(|hook| {
        let (command, when) = (hook.cmd.join(" "), &hook.when);
        format!(
            "job {}: run `{command}` {when}, if --allow names it",
            job.name
        )
    }));
    for (object, template) in job.objects.iter().zip(templates) {
        if job.job_type == "create" && object.replicas == 0 {
            continue;
        }
        let Some(template) = template.as_ref().filter(|_| job.job_type == "create") else {
            let what = if object.kind.is_empty() {
                &object.kube_virt_op
            } else {
                &object.kind
            };
            lines.push(format!(
                "job {}: {} {what} with {}",
                job.name,
                job.job_type,
                object.selector()
            ));
            continue;
        };
        let iterations: Vec<u64> = (0..job.job_iterations).collect();
        let count = object.count(&iterations);
        for first in template.objects(run_id, 0, 1)? {
            let text = |pointer: &str| first.pointer(pointer).and_then(Value::as_str);
            lines.push(format!(
                "job {}: create {count} {}, the first is {}",
                job.name,
                text("/kind").unwrap_or_default(),
                text("/metadata/name").unwrap_or("named by the server")
            ));
        }
    }
    Ok(lines)
}
