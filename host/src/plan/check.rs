//! The plan of `check`: the embedded load profile, adapted to the user's permissions.

mod permissions;

use std::{path::Path, time::Duration};

use anyhow::Context as _;
use kperf_text::Amount;
use serde_json::json;

use self::permissions::Permissions;
use super::{Mode, Resolver, RunPlan, Warning, load::Schedule};
use crate::{
    input::profile::{self, LoadSpec},
    process::exit_code::{Exit, ExitError, OrExit as _, bail_usage},
    terminal,
};

const PROFILE: &str = include_str!("../../templates/check/check.yaml");
/// The number of objects in the profile's set-up.
const RESIDENT_OBJECTS: u32 = 30;
/// The size of a stored revision, with its metadata and with the updates of a ResourceQuota that it may cause.
const REVISION_BYTES: f64 = 5500.0;
/// The number of the profile's entries that share its rate. The workflow has two requests, and two entries store a revision.
const ENTRIES: f64 = 5.0;
/// With fewer iterations, an operation could lack samples, because the entries are selected at random.
const MIN_ITERATIONS: f64 = 50.0;

#[derive(Clone, Copy, Debug)]
pub struct CheckOptions {
    pub scale: f64,
    pub duration: Option<Duration>,
}

impl Resolver<'_> {
    pub(super) fn check(self, options: CheckOptions) -> Result<RunPlan, ExitError> {
        if let Some(item) = self.request.parameters.sets.0.first() {
            bail_usage!(
                "{}: the check has no such setting; vary `context` or `scale`, or edit the file of `kperf-host new check`",
                item.source()
            );
        }
        let mut profile = profile::parse(PROFILE, Path::new("check"), false)
            .or_exit(Exit::Failure)?
            .profile;
        let spec = profile
            .specs
            .first_mut()
            .context("the check has no load")
            .or_exit(Exit::Failure)?;
        spec.rate = spec.rate.map(|rate| rate * options.scale);
        let default_duration = spec.duration.unwrap_or_default().unsigned_abs();
        let duration = options.duration.unwrap_or(default_duration);
        spec.duration = Some(
            duration
                .try_into()
                .context("--duration")
                .or_exit(Exit::Usage)?,
        );
        let rate = spec.rate.unwrap_or_default();
        if rate * duration.as_secs_f64() < MIN_ITERATIONS {
            bail_usage!(
                "--duration is too short to sample every operation; at this --scale, use at least {}s",
                (MIN_ITERATIONS / rate).ceil()
            );
        }

        let mut request = self.request.clone();
        if request.mode != Mode::Validate {
            let permissions = Permissions::query(&request.target()?, request.namespace.as_deref())?;
            let rate_per_entry = rate / ENTRIES;
            let (request_rate, revisions) = match &permissions.write_denial {
                Some(reason) => {
                    (self.warn)(Warning::General(format!(
                        "skipped create, patch, delete and watch delivery, and get and list read one existing ConfigMap: {reason}; \
                         select a namespace that you may edit with --namespace"
                    )));
                    profile.common.setup.clear();
                    remove_writes(spec);
                    spec.rate = Some(rate_per_entry * spec.entries.len() as f64);
                    (spec.rate.unwrap_or_default(), 0.0)
                }
                None => {
                    let seconds = (duration + profile.warm_up.unwrap_or_default()).as_secs_f64();
                    (
                        rate + rate_per_entry,
                        f64::from(RESIDENT_OBJECTS) + 2.0 * rate_per_entry * seconds,
                    )
                }
            };
            let namespace = permissions.namespace.as_ref();
            terminal::print_message(format_args!(
                "check: {} req/s for {} s in {}; writes about {} MB to etcd",
                Amount::new(request_rate, ""),
                duration.as_secs_f64(),
                namespace.map_or_else(
                    || "a new namespace".to_owned(),
                    |name| format!("namespace {name}")
                ),
                Amount::new(revisions * REVISION_BYTES / 1e6, ""),
            ));
            request.namespace = permissions.namespace;
        }
        let mut plan =
            Resolver::new(&request, self.plugins, self.warn).load(profile, Schedule::Profile)?;
        plan.job.is_check = true;
        Ok(plan)
    }
}

/// Leaves the requests that need no objects of the run. Kubernetes publishes its CA certificate in every namespace.
fn remove_writes(spec: &mut LoadSpec) {
    let collection = "/api/v1/namespaces/$namespace/configmaps";
    spec.entries.retain_mut(|entry| {
        let path = match entry.name.as_deref() {
            Some("get") => format!("{collection}/kube-root-ca.crt"),
            Some("list") => format!("{collection}?limit=1"),
            name => return name == Some("pod admission"),
        };
        entry.config = Some(json!({ "path": path }));
        true
    });
}
