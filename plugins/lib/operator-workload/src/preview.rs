//! Declares and describes what a workload will do, for the checks of the host and for a dry run.

use kperf_sdk::benchmark::prelude::*;
use workload::dry_run_preview::{self, Need};

use crate::{
    OperatorWorkload,
    class::{Class, UpdateEnd},
    names::code,
    schedule::{Length, Pace},
    watch::Source,
};

impl OperatorWorkload {
    /// Lets the host check the grants and, in a dry run, the permissions and the quotas.
    pub fn declare_changes(&self, context: &RunContext) {
        let mix = self.mix();
        for (index, class) in self.classes.iter().enumerate() {
            if let Ok(manifest) = class.manifest.render(0) {
                let namespace = manifest["metadata"]["namespace"].as_str();
                let count = (self.simultaneous_objects(class) * mix.ratio(index))
                    .ceil()
                    .max(1.0);
                dry_run_preview::declare_creations(
                    &manifest,
                    namespace.unwrap_or_default(),
                    count as u64,
                );
            }
            // The run changes only objects that it created, so a placeholder name declares the permissions.
            let (namespace, name) = (
                class.manifest.namespace().unwrap_or_default(),
                context.name("object"),
            );
            let update = (class.update.as_ref())
                .map(|_| Operation::merge_patch(class.kind.clone(), &namespace, &name, &json!({})));
            dry_run_preview::declare(update.into_iter().chain([Operation::delete(
                class.kind.clone(),
                &namespace,
                &name,
            )]));
            for (_, child) in class
                .sources
                .iter()
                .filter_map(Source::child)
                .filter(|_| context.dry_run)
            {
                Need::Required.declare_watch(&child.kind(), &namespace);
            }
        }
    }

    /// A quota limits the objects that exist at once. A flow has at least those of one lifetime.
    fn simultaneous_objects(&self, class: &Class) -> f64 {
        let plan = &self.plan;
        let total = plan.expected_count(plan.length) as f64;
        match (class.lifetime_ns, &plan.pace, plan.length) {
            (_, Pace::Unlimited, Length::Nanos(_)) => plan.clients().into(),
            (Some(_), Pace::Unlimited, _) => total.min(plan.clients().into()),
            (Some(lifetime_ns), ..) => total.min(plan.peak_rate() * lifetime_ns as f64 / 1e9),
            (None, ..) => total,
        }
    }

    /// Describes the objects of a run, for example `100 objects at 10 per second`.
    pub fn describe_arrivals(&self) -> String {
        self.plan.to_string()
    }

    /// Describes a run and declares its watches, for a dry run. `amount` describes the objects that the run creates.
    pub fn preview(&self, amount: &str) {
        let shares: u32 = self.classes.iter().map(|class| class.shares).sum();
        let mut lines = Vec::new();
        for class in &self.classes {
            let creates = match class.name.is_empty() {
                true => amount.to_owned(),
                false => format!("{} of every {shares} objects", class.shares),
            };
            let steps = self.describe_steps(class, &creates);
            lines.extend(
                steps
                    .iter()
                    .map(|step| format!("{}{}: {step}", class.prefix(), class.kind.kind)),
            );
            class.sources.declare(&class.kind, &self.scope(class));
        }
        if self.classes.iter().any(|class| !class.name.is_empty()) {
            lines.insert(0, format!("creates {amount}"));
        }
        lines.extend(self.controller.iter().map(|controller| {
            format!(
                "scrapes the controller's metrics from {}",
                controller.address
            )
        }));
        for line in lines {
            findings::info(code::DRY_RUN, &line);
        }
    }

    fn describe_steps(&self, class: &Class, creates: &str) -> Vec<String> {
        let mut steps = vec![format!(
            "creates {creates}, and waits until {}",
            class.ready()
        )];
        let milestones = &class.milestones[..class.milestones.len() - 1];
        steps.extend(
            milestones
                .iter()
                .map(|milestone| format!("reaches `{}` when {}", milestone.name, milestone.goal)),
        );
        steps.extend(
            class
                .failures
                .iter()
                .map(|failure| format!("has failed when {failure}")),
        );
        steps.extend(
            self.idle
                .iter()
                .map(|idle| format!("changes nothing for {}", kperf_text::time(idle.duration_ns))),
        );
        steps.extend(class.update.iter().map(|update| match &update.end {
            UpdateEnd::Goal(updated) => format!("updates each object, and waits until {updated}"),
            UpdateEnd::Generation { .. } if update.ready.is_none() => "updates each object, and waits for its observedGeneration".to_owned(),
            UpdateEnd::Generation { .. } => "updates each object, and waits for its observedGeneration and until it is ready".to_owned(),
        }));
        let delay = class
            .lifetime_ns
            .map_or_else(String::new, |ns| format!(" {} later", kperf_text::time(ns)));
        let children = class
            .gone
            .iter()
            .filter_map(|source| class.sources.child(*source));
        let children =
            Vec::from_iter(children.map(|child| format!(" and each {} that it owns", child.kind)));
        steps.push(format!(
            "deletes each object{delay}, and waits until it{} is gone",
            children.concat()
        ));
        if class.has_ttl {
            steps.push("has succeeded if its TTL deletes it first".to_owned());
        }
        steps
    }
}
