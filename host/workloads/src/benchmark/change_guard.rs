//! Decides whether a plugin may change the cluster, and records the changes that it declares.
//!
//! In a dry run a plugin declares a change or attempts it: the host denies the attempt and records it. The host also
//! records what the plugin lists and watches, and the loads that it validates. Before its set-up, a real run can declare
//! changes too, so that their grants are checked in time.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use kperf_cluster::{
    Operation,
    access::{grant::Verb, rbac_preflight::Permission},
    observe::ComponentSpec,
    run_preview::Intents,
};
use kperf_runtime::{Failure, benchmark::Kind, failure};
use parking_lot::{Mutex, MutexGuard};

use crate::load::phases::PreparedPhase;

pub(super) const WRITE_DENIED: &str = "cannot modify the cluster in a dry run";
const MAX_LOADS: usize = 32;
/// Bounds the memory for the reasons that a plugin gives for an incomplete preview. The first reason is always stored.
const MAX_FAILURES: usize = 20;

/// The changes and loads that a plugin has declared in a dry run.
#[derive(Default)]
pub(super) struct Declarations {
    pub(super) intents: Intents,
    /// The plugin's own components, if they need more than its grants.
    pub(super) components: Vec<ComponentSpec>,
    /// The phases are scaled to the load of all runners together.
    pub(super) loads: Vec<(String, Vec<PreparedPhase>)>,
    /// Whether the plugin attempted a write that was not a mere declaration.
    pub(super) has_attempted_write: bool,
    pub(super) has_node_pool: bool,
}

pub(super) struct ChangeGuard {
    is_dry_run: bool,
    /// Set once the benchmark has modified the cluster or sent a load.
    has_started: AtomicBool,
    declared: Mutex<Declarations>,
}

impl ChangeGuard {
    pub(super) fn new(is_dry_run: bool) -> Self {
        Self {
            is_dry_run,
            has_started: AtomicBool::new(false),
            declared: Mutex::default(),
        }
    }

    pub(super) fn has_started(&self) -> bool {
        self.has_started.load(Relaxed)
    }

    pub(super) fn declarations(&self) -> MutexGuard<'_, Declarations> {
        self.declared.lock()
    }

    pub(super) fn take_declarations(&self) -> Declarations {
        std::mem::take(&mut *self.declared.lock())
    }

    /// Call this before every change. In a dry run, records the attempt and fails. Otherwise marks the benchmark as started.
    pub(super) fn check_can_modify(&self) -> Result<(), Failure> {
        if self.is_dry_run {
            self.declared.lock().has_attempted_write = true;
            return Err(failure("denied", WRITE_DENIED));
        }
        self.has_started.store(true, Relaxed);
        Ok(())
    }

    /// Like [`Self::check_can_modify`], but also records the operation in a dry run.
    pub(super) fn check_can_perform(
        &self,
        operation: impl FnOnce() -> Operation,
    ) -> Result<(), Failure> {
        if self.is_dry_run {
            self.declared.lock().intents.add_operation(&operation());
        }
        self.check_can_modify()
    }

    pub(super) fn declare_access(&self, verbs: &[Verb], gvk: &Kind, namespace: &str) {
        if self.is_dry_run {
            let intents = &mut self.declared.lock().intents;
            for &verb in verbs {
                intents.add_access(verb, &gvk.api_version, &gvk.kind, namespace);
            }
        }
    }

    pub(super) fn declare_node_pool(&self) {
        if self.is_dry_run {
            let mut declared = self.declared.lock();
            declared.has_node_pool = true;
            // Of the permissions for a pool, the plugin needs a grant only for this one.
            let creation = Permission::new(&["create"], "", "nodes", false);
            declared.intents.add_host_permissions(&[creation], "");
        }
    }

    pub(super) fn declare_load(&self, name: String, mut specs: Vec<PreparedPhase>) {
        if !self.is_dry_run {
            return;
        }
        // The plugin has built the profile, so the user knows only the name of the load.
        for entry in specs.iter_mut().flat_map(|spec| &mut spec.generators) {
            entry.location = format!("load `{name}`");
        }
        let mut declared = self.declared.lock();
        if declared.loads.len() < MAX_LOADS {
            declared.loads.push((name, specs));
        } else {
            let caveat =
                format!("the dry run examined only the benchmark's first {MAX_LOADS} loads");
            declared.intents.add_caveat(caveat);
            declared.intents.has_unexamined_loads = true;
        }
    }

    pub(super) fn declare_incomplete(&self, reason: &str) {
        let intents = &mut self.declared.lock().intents;
        if !intents.has_failed() || intents.caveats().len() < MAX_FAILURES {
            intents.add_failure(kperf_text::one_line(reason, 1000));
        }
    }
}
