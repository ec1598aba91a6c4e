//! Reports the objects that the loads of a run created outside its own namespaces.

use std::{collections::BTreeSet, time::Duration};

use kperf_cluster::{
    RunId, Session,
    access::{grant::Grant, ledger::Ledger, load_objects::LoadObjects},
    api::{Cluster, count_objects},
    session::cleanup,
};
use kperf_report::{ConditionKind, Finding, Metric, Report};
use kperf_results::names::{code, metric};

use super::{Run, cleanup::CleanupOutcome};
use crate::output::live_progress::LiveView;

/// Counting must not delay the report for long.
const COUNT_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_LISTED_RESOURCES: usize = 10;

/// Whose objects a finding describes.
#[derive(Clone, Copy)]
enum Subject {
    Run,
    /// The finding has no count, which would pass for that of the group. See [`add_group_totals`].
    Runner,
}

impl Run {
    /// Adds the objects of the run's loads that remain after the cleanup to the report.
    pub(super) fn report_load_objects(
        &self,
        objects: &LoadObjects,
        cleanup: &CleanupOutcome,
        report: &mut Report,
    ) {
        let Some(run) = self.label_value() else {
            return;
        };
        // A runner reports its objects itself.
        if !objects.may_create {
            return;
        }
        let ledger = self.ledger.snapshot();
        let kinds = &labelled_kinds(&ledger);
        add_untracked(objects, Subject::Run, report);
        if kinds.is_empty() {
            return;
        }
        let command = self.load_cleanup_command();
        let found = match (self.session(), self.runtime()) {
            _ if objects.is_deletion_requested => cleanup.load_object_count,
            (Ok(session), Ok(runtime)) => runtime.block_on(add_remaining(
                session.cluster(),
                &run,
                &command,
                &ledger,
                report,
            )),
            _ => return add_created(&command, objects, kinds, Subject::Run, report),
        };
        if !objects.has_runners && !ledger.has_unnamed_kinds() {
            add_missing(objects, kinds, found, report);
        }
    }

    /// Like [`Self::report_load_objects`], for a run without a report. Its warm-up may have created objects.
    pub(super) fn print_load_objects(
        &self,
        objects: &LoadObjects,
        cleanup: &CleanupOutcome,
        live: &LiveView,
    ) {
        let mut report = Report::default();
        self.report_load_objects(objects, cleanup, &mut report);
        for finding in &report.findings {
            live.print_message(&finding.message);
        }
        if self.label_value().is_some()
            && !objects.is_deletion_requested
            && objects.may_have_runner_objects(&self.ledger.snapshot())
        {
            live.print_message(&format!(
                "the runners may have left objects behind; run {} to delete them",
                self.load_cleanup_command()
            ));
        }
    }

    /// Like [`Self::report_load_objects`], for a runner. It sends no request, because all runners of a group share one
    /// label, and because the launcher deletes the objects.
    pub fn report_runner_objects(&self, objects: &LoadObjects, run: &str, report: &mut Report) {
        let ledger = self.ledger.snapshot();
        confirm_collections(&ledger, report);
        if self.label_value().is_some() && run.parse::<RunId>().is_ok() {
            let kinds = &labelled_kinds(&ledger);
            add_untracked(objects, Subject::Runner, report);
            add_collections(&ledger, report);
            if !kinds.is_empty() && !objects.is_deletion_requested {
                add_created(
                    &self.runner_cleanup_command(run),
                    objects,
                    kinds,
                    Subject::Runner,
                    report,
                );
            }
        }
    }

    /// Completes the commands in the findings of runners, which do not know how the user selected the target.
    pub fn add_target_to_runner_advice(&self, report: &mut Report) {
        for finding in &mut report.findings {
            if finding.code == code::CLEANUP_REMAINING
                && let Some(command_end) = finding.message.rfind('`')
            {
                let flags = self.job.target.kubeconfig_flags().into_iter();
                let flags: String = flags.map(|flag| format!(" {flag}")).collect();
                finding.message.insert_str(command_end, &flags);
            }
        }
    }

    /// Returns `None` if the target is a simulator of the run, whose objects end with it.
    fn label_value(&self) -> Option<RunId> {
        self.id.parse().ok().filter(|_| !self.has_own_simulator())
    }
}

/// Returns the names of the resources whose objects got the run label.
fn labelled_kinds(ledger: &Ledger) -> BTreeSet<String> {
    ledger
        .load_kinds()
        .keys()
        .map(ToString::to_string)
        .collect()
}

/// Reports the collections in which a runner has created objects, for the launcher's cleanup.
fn add_collections(ledger: &Ledger, report: &mut Report) {
    for (resource, namespaces) in ledger.load_kinds() {
        for namespace in namespaces {
            let mut metric = Metric::new(metric::COLLECTION_RUNNERS, 1.0, "count");
            metric
                .labels
                .insert("resource".to_owned(), resource.to_string());
            if !namespace.is_empty() {
                metric
                    .labels
                    .insert("namespace".to_owned(), namespace.to_owned());
            }
            report.metrics.push(metric);
        }
    }
}

/// Passes the collections in the merged report of a group to the run's cleanup.
pub fn record_group_collections(session: &Session, report: &Report, has_all_reports: bool) {
    let (used, is_complete) = reported_collections(report);
    session.add_runner_reports(used, has_all_reports && is_complete);
}

/// Returns a grant for each collection in a group's report, and whether all of them are valid.
fn reported_collections(report: &Report) -> (Vec<Grant>, bool) {
    let (mut used, mut is_complete) = (Vec::new(), true);
    for found in &report.metrics {
        if found.name == metric::COLLECTION_RUNNERS.as_str()
            && let Some(resource) = found.labels.get("resource")
        {
            let grant = match found.labels.get("namespace") {
                Some(namespace) => format!("create:{resource}@{namespace}"),
                None => format!("create:{resource}"),
            };
            match grant.parse() {
                Ok(grant) => used.push(grant),
                Err(_) => is_complete = false,
            }
        }
    }
    (used, is_complete)
}

/// Confirms that a runner's report names all its collections.
fn confirm_collections(ledger: &Ledger, report: &mut Report) {
    if !ledger.has_unnamed_kinds() {
        let confirmation = Metric::new(metric::COLLECTION_RUNNERS, 1.0, "count");
        report.metrics.push(confirmation);
    }
}

/// Removes the runners' confirmations from a group's merged report. Returns whether it names all their collections.
pub fn take_collection_confirmations(report: &mut Report) -> bool {
    let is_confirmation = |found: &Metric| {
        found.name == metric::COLLECTION_RUNNERS.as_str() && found.labels.is_empty()
    };
    let index = report.metrics.iter().position(is_confirmation);
    let confirmations = index.map(|index| report.metrics.remove(index).value);
    let has_dropped_metrics = report.facts.has(ConditionKind::MetricsOmitted);
    confirmations == report.metric(metric::RUNNERS) && !has_dropped_metrics
}

/// Adds the sums of the runners' objects to the findings of a group's merged report.
pub fn add_group_totals(report: &mut Report) {
    let totals = [
        (code::CLEANUP_REMAINING, metric::OBJECTS_CREATED, ""),
        (code::CLEANUP_UNTRACKED, metric::OBJECTS_UNTRACKED, "up to "),
    ];
    for (code, metric, bound) in totals {
        let total = report.metric(metric);
        let finding = report
            .findings
            .iter_mut()
            .rfind(|finding| finding.code == code);
        if let Some((finding, total)) = finding.zip(total) {
            let objects = kperf_text::count(total as u64, "object");
            finding
                .message
                .push_str(&format!("; {bound}{objects} in total"));
        }
    }
}

/// Reports the created objects that were not found, if a patch may have removed their label.
fn add_missing(
    objects: &LoadObjects,
    kinds: &BTreeSet<String>,
    found: Option<u64>,
    report: &mut Report,
) {
    let is_explained = objects.expects_deletions || !objects.replaced.is_disjoint(kinds);
    let missing = found.map_or(0, |found| objects.labelled_count.saturating_sub(found));
    if missing > 0 && objects.may_patch && !is_explained {
        let message = format!(
            "cannot find {} that the load created; if a patch removed the run label, they remain, so delete them yourself",
            describe(missing, kinds)
        );
        report
            .findings
            .push(Finding::info(code::CLEANUP_UNTRACKED, message));
    }
}

/// Returns the number of objects, if it is known.
async fn add_remaining(
    cluster: &Cluster,
    run: &RunId,
    command: &str,
    ledger: &Ledger,
    report: &mut Report,
) -> Option<u64> {
    let (mut parts, mut total, mut first_failure) = (Vec::new(), 0, None);
    for (resource, count) in cleanup::count_remaining(cluster, run, ledger, COUNT_TIMEOUT).await {
        match count {
            Ok(0) => {}
            Ok(count) => {
                total += count;
                parts.push(count_objects(count, &resource));
                let mut metric = Metric::new(metric::OBJECTS_REMAINING, count as f64, "count");
                metric.labels.insert("resource".to_owned(), resource);
                report.metrics.push(metric);
            }
            Err(failure) => {
                parts.push(format!("an unknown number of {resource}"));
                first_failure.get_or_insert(failure);
            }
        }
    }
    let found = first_failure.is_none().then_some(total);
    if parts.is_empty() && !ledger.has_unnamed_kinds() {
        return found;
    }
    parts.extend(
        ledger
            .has_unnamed_kinds()
            .then(|| "possibly other objects".to_owned()),
    );
    let mut message = format!(
        "the load left {} behind; run {command} to delete them",
        join(parts.iter())
    );
    if let Some(failure) = first_failure {
        let failure = kperf_text::one_line(&failure.to_string(), 300);
        message.push_str(&format!("; cannot count them: {failure}"));
    }
    report
        .findings
        .push(Finding::info(code::CLEANUP_REMAINING, message));
    found
}

/// Reports the labelled objects without asking the server.
fn add_created(
    command: &str,
    objects: &LoadObjects,
    kinds: &BTreeSet<String>,
    subject: Subject,
    report: &mut Report,
) {
    let count = objects.labelled_count;
    let created = match subject {
        Subject::Run => describe(count, kinds),
        Subject::Runner => join(kinds.iter()),
    };
    let message = format!(
        "the load created {created}, which remain unless it deleted them; run {command} to delete them"
    );
    report
        .findings
        .push(Finding::info(code::CLEANUP_REMAINING, message));
    let metric = Metric::new(metric::OBJECTS_CREATED, count as f64, "count");
    report.metrics.push(metric);
}

fn add_untracked(objects: &LoadObjects, subject: Subject, report: &mut Report) {
    let mut add = |message| {
        report
            .findings
            .push(Finding::info(code::CLEANUP_UNTRACKED, message))
    };
    let mut replaced = objects.replaced.intersection(&objects.labelled).peekable();
    if replaced.peek().is_some() {
        add(format!(
            "the load updated {} without the run label; if it had created them, they are not tracked, so delete them yourself",
            join(replaced)
        ));
    }
    let count = objects.untracked_count;
    if count > 0 {
        let created = match subject {
            Subject::Run => format!("up to {}", describe(count, &objects.untracked)),
            Subject::Runner => join(objects.untracked.iter()),
        };
        add(format!(
            "not tracked: {created} that the load created without the run label, such as with a body other than JSON; \
             `cleanup` cannot find them, so delete them yourself"
        ));
        let metric = Metric::new(metric::OBJECTS_UNTRACKED, count as f64, "count");
        report.metrics.push(metric);
    }
}

/// Formats a total over several resources: `3 pods`, `5 objects (pods, secrets)`.
fn describe(count: u64, resources: &BTreeSet<String>) -> String {
    let objects = kperf_text::count(count, "object");
    match (resources.first(), resources.len()) {
        (None, _) => objects,
        (Some(resource), 1) => count_objects(count, resource),
        _ => format!("{objects} ({})", join(resources.iter())),
    }
}

fn join<'a>(mut parts: impl Iterator<Item = &'a String>) -> String {
    let listed = parts.by_ref().take(MAX_LISTED_RESOURCES);
    let text = listed.map(String::as_str).collect::<Vec<_>>().join(", ");
    match parts.count() {
        0 => text,
        more => format!("{text} and {}", kperf_text::count(more, "more resource")),
    }
}

#[cfg(test)]
mod tests {
    use kperf_cluster::{
        access::ledger::{Creations, Writer},
        api::Resource,
    };

    use super::*;

    fn ledger_with_kinds(plurals: impl IntoIterator<Item = String>) -> Ledger {
        let mut ledger = Ledger::default();
        for plural in plurals {
            let resource = Resource::unresolved("", &plural).into();
            ledger.record(Writer::Load, &resource, "team-1", Creations::Accepted);
        }
        ledger
    }

    #[test]
    fn reported_collections_become_grants() {
        let mut report = Report::default();
        add_collections(&ledger_with_kinds(["configmaps".to_owned()]), &mut report);
        let grant = "create:configmaps@team-1".parse().unwrap();
        assert_eq!(reported_collections(&report), (vec![grant], true));
    }

    #[test]
    fn collections_are_complete_only_if_every_runner_confirms_them() {
        for (runner_count, kind_count, has_dropped_metrics, is_complete) in [
            (1.0, 1, false, true),
            (2.0, 1, false, false),
            (1.0, 1000, false, false),
            (1.0, 1, true, false),
        ] {
            let runners = Metric::new(metric::RUNNERS, runner_count, "count");
            let mut report = Report::default();
            report.metrics.push(runners.clone());
            let ledger = ledger_with_kinds((0..kind_count).map(|index| format!("r{index}")));
            confirm_collections(&ledger, &mut report);
            if has_dropped_metrics {
                report.facts.record(ConditionKind::MetricsOmitted);
            }
            assert_eq!(
                take_collection_confirmations(&mut report),
                is_complete,
                "{report:?}"
            );
            assert_eq!(report.metrics, [runners]);
        }
    }
}
