//! The plan of `check`: the embedded load profile, adapted to the user's permissions, with [`Probes`] as its preparation.

mod permissions;

use std::{path::Path, time::Duration};

use anyhow::Context as _;
use kperf_input::profile::{self, LoadSpec, Profile};
use kperf_process::{
    exit_code::{Exit, ExitError, OrExit as _, bail_usage},
    terminal,
};
use kperf_text::Amount;
use kperf_workloads::load::{
    Preparation, Probes,
    check_operations::{POD_ADMISSION, WATCH, describe_skipped_writes, read_only_path},
};
use run_result::READ_ONLY_SUFFIX;
use serde_json::json;

use self::permissions::Permissions;
use super::{Mode, Resolver, RunPlan, RunRequest, load::Schedule};

/// The flags of `check` that an experiment can vary.
pub(super) const VARIABLE_FLAGS: &str = "scale duration namespace";
const PROFILE: &str = include_str!("../check.yaml");
/// The number of objects in the profile's set-up.
const RESIDENT_OBJECTS: u32 = 30;
/// The estimated growth of etcd for each write: one page, plus the updates of a ResourceQuota that the write may cause.
const REVISION_BYTES: f64 = 5500.0;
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
                item.origin
            );
        }
        let mut check = Check::new(options)?;
        let mut request = self.request.clone();
        let queried = Permissions::query(
            &request.target()?,
            request.namespace.as_deref(),
            options.scale,
            &request.invocation,
        );
        let permissions = match queried {
            // Without a real run, an unreachable target is no error here: the preview reports it, and an experiment may start
            // its cluster later.
            Err(error) if error.exit == Exit::Target && request.mode != Mode::Execute => {
                Permissions {
                    namespace: request.namespace.take(),
                    write_denial: None,
                }
            }
            queried => queried?,
        };
        let skipped_writes = permissions
            .write_denial
            .as_deref()
            .map(describe_skipped_writes);
        if let Some(message) = &skipped_writes {
            request.invocation.warnings.warn(message);
            check.remove_writes();
        }
        request.namespace = permissions.namespace;
        terminal::print_message(check.describe(&request));
        let resolver = Resolver::new(&request, self.plugins, self.warn);
        let preparation = Preparation::Check(Probes::new(skipped_writes));
        resolver.load_with_preparation(check.into_profile()?, Schedule::Profile, preparation)
    }
}

struct Check {
    /// The embedded profile, whose only spec has been moved to `spec`.
    profile: Profile,
    spec: LoadSpec,
    /// All entries but the watches have the same rate.
    rate_per_entry: f64,
    duration: Duration,
}

impl Check {
    fn new(options: CheckOptions) -> Result<Self, ExitError> {
        let is_lenient = false;
        let parsed = profile::parse(PROFILE, Path::new("built-in check"), is_lenient);
        let mut profile = parsed.or_exit(Exit::Failure)?.profile;
        let spec = profile.specs.pop().unwrap_or_default();
        let rate = spec.rate.unwrap_or_default() * options.scale;
        let duration = options
            .duration
            .unwrap_or(spec.duration.unwrap_or_default().unsigned_abs());
        if rate * duration.as_secs_f64() < MIN_ITERATIONS {
            let seconds = (MIN_ITERATIONS / rate).ceil();
            bail_usage!(
                "--duration is too short to sample every operation; at this --scale, use at least {seconds}s"
            );
        }
        Ok(Self {
            rate_per_entry: rate / count_paced_entries(&spec),
            profile,
            spec,
            duration,
        })
    }

    /// Leaves the requests that need no objects of the run.
    /// The reads get other names, so that they are not compared with those of a complete check.
    fn remove_writes(&mut self) {
        self.profile.description.push_str(READ_ONLY_SUFFIX);
        self.profile.common.setup.clear();
        self.spec.entries.retain_mut(|entry| {
            let name = entry.name.get_or_insert_default();
            let Some(path) = read_only_path(name, "$namespace") else {
                return name == POD_ADMISSION;
            };
            name.push_str(READ_ONLY_SUFFIX);
            entry.config = Some(json!({ "path": path }));
            true
        });
    }

    fn rate(&self) -> f64 {
        self.rate_per_entry * count_paced_entries(&self.spec)
    }

    fn describe(&self, request: &RunRequest) -> String {
        let (mut request_rate, mut revisions) = (self.rate(), 0.0);
        if !self.profile.common.setup.is_empty() {
            // The workflow has two requests. Its create and the patch each store a revision.
            request_rate += self.rate_per_entry;
            let length = self
                .duration
                .saturating_add(self.profile.warm_up.unwrap_or_default());
            revisions =
                f64::from(RESIDENT_OBJECTS) + 2.0 * self.rate_per_entry * length.as_secs_f64();
        }
        let namespace = request.namespace.as_ref();
        format!(
            "check: {} req/s for {} s in {}; writes about {:.1} MB to etcd{}",
            Amount::new(request_rate, ""),
            self.duration.as_secs_f64(),
            namespace.map_or_else(
                || "a new namespace".to_owned(),
                |name| format!("namespace {name}")
            ),
            revisions * REVISION_BYTES / 1e6,
            if request.is_in_experiment {
                " in each run"
            } else {
                ""
            },
        )
    }

    fn into_profile(mut self) -> Result<Profile, ExitError> {
        self.spec.rate = Some(self.rate());
        self.spec.duration = Some(
            self.duration
                .try_into()
                .context("--duration")
                .or_exit(Exit::Usage)?,
        );
        self.profile.specs.push(self.spec);
        Ok(self.profile)
    }
}

fn count_paced_entries(spec: &LoadSpec) -> f64 {
    let names = spec.entries.iter().map(|entry| entry.name.as_deref());
    names.filter(|name| *name != Some(WATCH)).count() as f64
}
