//! Creates the objects of one workload entry in one iteration, and replaces them during churn.

use kperf_sdk::benchmark::prelude::*;
use workload::{
    Group, GroupOptions, Problems, RateLimit, bulk_operations, label, manifest, ms,
    names::{code, metric},
};

use crate::manifest::{ENTRY_LABEL, WORKLOAD_LABEL, entry_name};
use crate::plan::{ObjectPlan, WorkloadPlan};
use crate::validated_workload::Churn;

/// The objects of one workload entry in one iteration.
pub(super) struct ObjectSet<'p> {
    pub(super) plan: &'p ObjectPlan,
    /// Value of the label that identifies these objects.
    name: String,
    pub(super) group: Group,
}

impl<'p> ObjectSet<'p> {
    pub(super) fn start(
        workload: &WorkloadPlan,
        plan: &'p ObjectPlan,
        index: usize,
        iteration: u64,
    ) -> Result<Self, Failure> {
        let settings = &workload.workload;
        let name = entry_name(&settings.name, workload.index, index, iteration);
        let mut labels = vec![
            label("workload", &workload.title),
            label("kind", &plan.kind.kind),
        ];
        if settings.iterations > 1 {
            labels.push(label("iteration", iteration.to_string()));
        }
        if workload.objects.len() > 1 {
            labels.push(label("object", index.to_string()));
        }
        let group = Group::start(&GroupOptions {
            name: &format!("{} of {}", plan.kind.kind, workload.title),
            kind: &plan.kind,
            readiness: &plan.readiness,
            namespace: &plan.namespace(iteration),
            // The selector includes the run ID, because cluster-scoped objects of other runs may exist.
            selector: &format!(
                "{WORKLOAD_LABEL}={},{ENTRY_LABEL}={name}",
                workload.run_id()
            ),
            labels: &labels,
            has_generated_names: plan
                .manifest(iteration, plan.first_replica)?
                .name()
                .is_none(),
        })?;
        Ok(Self { plan, name, group })
    }

    /// Creates `count` replicas, numbered from `first`. `cycle` is the number of the churn cycle that they belong to.
    pub(super) fn create(
        &mut self,
        iteration: u64,
        cycle: Option<u32>,
        first: u64,
        count: u64,
        pace: Option<RateLimit>,
        problems: &mut Problems,
    ) -> Result<(), Failure> {
        let phase_name = format!("create {}", self.plan.kind.kind);
        let manifests = self.plan.manifests(iteration).numbered(first, count);
        let creations = manifests.map(|manifest| {
            let mut object = manifest?.object;
            manifest::add_labels(&mut object, [(ENTRY_LABEL, &*self.name)]);
            manifest::default_namespace(&mut object, self.group.namespace());
            Ok(Operation::create(&object))
        });
        let bulk = Bulk::new(&bulk_operations::options(&phase_name, pace));
        let outcome = bulk_operations::run_all(&bulk, &phase_name, count, creations)?;
        self.group.created += outcome.succeeded;
        let existing = bulk_operations::error_count(&outcome, "already-exists");
        self.group.failed += outcome.failed.saturating_sub(existing);
        let mut labels = self.group.labels().to_vec();
        labels.extend(cycle.map(|cycle| label("cycle", cycle.to_string())));
        run::report_metric(
            metric::CREATION_RATE,
            outcome.succeeded_per_sec(),
            "objects-per-second",
            &labels,
        );
        if let Some(message) = bulk_operations::failure_message(&phase_name, &outcome) {
            problems.add(code::CREATION_FAILED, message);
        }
        Ok(())
    }

    /// Replaces objects in cycles until a cycle ends after `end_ns`. Returns the number of additional objects created.
    pub(super) fn churn(
        &mut self,
        churn: &Churn,
        end_ns: u64,
        iteration: u64,
        pace: Option<RateLimit>,
        max_wait_ns: u64,
        problems: &mut Problems,
    ) -> Result<u64, Failure> {
        let created_before = self.group.created;
        let mut oldest = self.plan.first_replica;
        let mut next = oldest + self.plan.object.replicas;
        let mut cycles = 0_u32;
        loop {
            let remaining_ns = end_ns.saturating_sub(run::now_ns());
            let Some(pause_ns) = churn.next_pause_ns(remaining_ns) else {
                run::progress("hold the steady state", 0, 0);
                run::sleep(ms(remaining_ns))?;
                break;
            };
            run::sleep(ms(pause_ns))?;
            let old = self.plan.manifests(iteration);
            let deletions = old.numbered(oldest, churn.replaced).map(|manifest| {
                let manifest = manifest?;
                let name = manifest.name().ok_or_else(|| {
                    Failure::invalid_config(
                        "object.templateFile",
                        "a steady-state workload requires metadata.name; generateName is not supported",
                    )
                })?;
                let kind = Kind::from(&self.plan.kind);
                Ok(Operation::delete(kind, self.group.namespace(), name).grace_seconds(0))
            });
            let phase_name = format!("delete {}", self.plan.kind.kind);
            bulk_operations::run_all(
                &Bulk::new(&bulk_operations::options(&phase_name, pace)),
                &phase_name,
                churn.replaced,
                deletions,
            )?;
            self.create(
                iteration,
                Some(cycles + 1),
                next,
                churn.replaced,
                pace,
                problems,
            )?;
            let deadline = run::now_ns().saturating_add(max_wait_ns);
            self.group.wait_running(deadline, max_wait_ns, problems)?;
            if !problems.0.is_empty() {
                break;
            }
            oldest += churn.replaced;
            next += churn.replaced;
            cycles += 1;
        }
        run::report_metric(
            metric::CHURN_CYCLES,
            f64::from(cycles),
            "cycles",
            self.group.labels(),
        );
        Ok(self.group.created - created_before)
    }
}
