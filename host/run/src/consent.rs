//! A run changes or deletes existing objects only with the user's consent: an answer on the terminal, or `--yes`.
//!
//! The preview finds these objects before the first write. Without consent, the session of a benchmark also denies any change
//! that the preview has missed.

use std::{collections::BTreeSet, io::IsTerminal as _};

use anyhow::anyhow;
use kperf_cluster::run_preview::{AffectedObject, Evidence, Intents};
use kperf_engine::StopSignal;
use kperf_process::{
    blocking_runtime::BlockingRuntime,
    exit_code::{Exit, ExitError, OrExit as _},
    terminal::{self, print_message, warnings::WarningPrinter},
};
use tokio::sync::oneshot;

use super::{
    preview::{
        UNKNOWN_OBJECTS, aborted, format_conflicts, inspect, print_caveats, print_objects, probe,
    },
    setup::Setup,
    target::RunTarget,
};

/// Whether a run may change objects that it did not create.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Consent {
    Given,
    /// The preview has yet to show whether the run needs consent. A benchmark in this state previews each load at its start.
    Pending,
    /// The preview has found no such object, so the user was not asked.
    Unneeded,
}

/// The error of a run that needs consent and has none.
#[derive(Debug, thiserror::Error)]
pub enum NoConsent {
    #[error(
        "the run was not started, because it needs your consent to modify or delete existing objects; add --yes, or run it on a terminal"
    )]
    NoTerminal,
    #[error("the run was not started, because you declined")]
    Declined,
}

/// The changes that need consent, of one run or of all runs of an experiment.
#[derive(Default)]
pub struct ForeignChanges {
    objects: BTreeSet<AffectedObject>,
    /// Has the caveats of the previews that have found objects, or that are incomplete.
    notes: Intents,
    /// The programs of the set-ups, whose effects no preview can determine.
    programs: BTreeSet<String>,
    has_unknown_targets: bool,
    has_unexamined_loads: bool,
    /// The descriptions of the clusters with such changes.
    targets: BTreeSet<String>,
}

impl ForeignChanges {
    /// Adds the changes of a run's writes. Sends no request if they address no object that may exist.
    /// Fails if the set-up would create one of the affected objects, because consent would not help.
    pub fn add(
        &mut self,
        writes: &Intents,
        setup: &Setup,
        target: &RunTarget,
        stop: &StopSignal,
    ) -> Result<(), ExitError> {
        self.has_unexamined_loads |= writes.has_unexamined_loads;
        for program in setup.programs() {
            self.programs.insert(kperf_text::line(&program.program));
            self.targets.insert(target.description.clone());
        }
        let mut objects = Vec::new();
        if writes.may_affect_existing() || writes.may_adopt_existing() {
            objects = inspect(target, stop, async |inspector| {
                inspector.foreign_objects(writes).await
            })?;
        }
        if objects.is_empty() && !writes.has_unknown_targets() {
            return Ok(());
        }
        let is_unverified =
            |object: &AffectedObject| matches!(object.evidence, Evidence::Unverified(_));
        if objects.iter().all(is_unverified) {
            // Consent would not help with an unreachable server.
            probe(target)?;
        }
        let names: BTreeSet<&str> = objects.iter().map(|object| object.name.as_str()).collect();
        let conflicts = inspect(target, stop, async |inspector| {
            setup.find_conflicts_among(&names, inspector).await
        })?;
        if !conflicts.is_empty() {
            return Err(Exit::Usage.with_error(anyhow!(format_conflicts(conflicts))));
        }
        self.objects.extend(objects);
        for caveat in writes.caveats() {
            self.notes.add_caveat(caveat);
        }
        self.has_unknown_targets |= writes.has_unknown_targets();
        self.targets.insert(target.description.clone());
        Ok(())
    }

    /// Lists the changes and prompts the user, unless there are none.
    pub fn confirm(
        self,
        stop: &StopSignal,
        warnings: &WarningPrinter,
    ) -> Result<Consent, ExitError> {
        if stop.is_stopped() {
            return Err(aborted());
        }
        if self.targets.is_empty() {
            return Ok(match self.has_unexamined_loads {
                true => Consent::Pending,
                false => Consent::Unneeded,
            });
        }
        if !self.objects.is_empty() {
            print_objects(&Vec::from_iter(self.objects), warnings);
        }
        if self.has_unknown_targets {
            warnings.warn(UNKNOWN_OBJECTS);
        }
        print_caveats(&self.notes);
        if !self.programs.is_empty() {
            print_message(format_args!(
                "the set-up starts {} with access to this cluster, where a controller may modify or delete any object; \
                 --control-plane gives it a disposable cluster instead",
                Vec::from_iter(self.programs).join(", ")
            ));
        }
        if !std::io::stdin().is_terminal() || !terminal::is_stderr_terminal() {
            return Err(Exit::Usage.with_error(NoConsent::NoTerminal));
        }
        print_message(format_args!(
            "modify or delete existing objects in {}? (--yes skips this question) [y/N]",
            Vec::from_iter(self.targets).join(" and ")
        ));
        match read_line(stop)?.trim().to_lowercase().as_str() {
            "y" | "yes" => Ok(Consent::Given),
            _ => Err(Exit::Usage.with_error(NoConsent::Declined)),
        }
    }
}

/// A signal cannot interrupt the read, so another thread waits for the line.
fn read_line(stop: &StopSignal) -> Result<String, ExitError> {
    let (sender, receiver) = oneshot::channel();
    std::thread::Builder::new()
        .name("prompt".to_owned())
        .spawn(move || sender.send(std::io::stdin().lines().next()).ok())
        .map_err(|error| anyhow!("cannot read from the terminal: {error}"))
        .or_exit(Exit::Failure)?;
    let runtime = BlockingRuntime::new().or_exit(Exit::Failure)?;
    runtime.block_on(async {
        tokio::select! {
            biased;
            () = stop.stopped() => Err(aborted()),
            line = receiver => Ok(line.ok().flatten().and_then(Result::ok).unwrap_or_default()),
        }
    })
}
