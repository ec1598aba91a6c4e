//! Parses and checks the profile of a load that a plugin requests, and names its phases.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use kperf_cluster::{Session, access::policy::Caller};
use kperf_input::{
    profile::{self, ParsedProfile, PluginRef, Profile, ResolvedProfile},
    warning::{InputReview, Warning},
};
use kperf_report::Severity;
use kperf_results::{
    names::code,
    threshold::{ParseError, ThresholdSpec},
};
use kperf_runtime::{Failure, Role, failure};

use crate::{
    benchmark::{
        Benchmark, plugin_thresholds::PluginThresholds, progress::ProgressDisplay,
        result_recorder::Recorder, run_namespace::RunSetup, shared::Shared,
    },
    load::{phases::PreparedPhase, preflight},
};

/// Limited because the report stores every profile.
const MAX_PROFILE_BYTES: usize = 1 << 20;

/// A load that the plugin has requested.
pub(super) struct LoadRequest {
    pub(super) name: String,
    /// The profile as the plugin wrote it.
    pub(super) text: String,
    /// Paths in the profile are relative to this directory.
    pub(super) base_path: PathBuf,
    pub(super) profile: Profile,
    pub(super) resolved: ResolvedProfile,
    /// The thresholds of the specs, with the names that their phases have in the run.
    pub(super) thresholds: Vec<ThresholdSpec>,
    pub(super) runners: u32,
}

/// Parses the requests for loads, and reports the warnings about them.
pub(super) struct RequestParser {
    benchmark: Arc<Benchmark>,
    session: Arc<Session>,
    recorder: Arc<Recorder>,
    progress: Arc<ProgressDisplay>,
    setup: Arc<RunSetup>,
    thresholds: PluginThresholds,
}

impl RequestParser {
    pub(super) fn new(shared: &Shared, setup: &Arc<RunSetup>) -> Self {
        Self {
            benchmark: Arc::clone(&shared.benchmark),
            session: Arc::clone(&shared.session),
            recorder: Arc::clone(&shared.recorder),
            progress: Arc::clone(&shared.progress),
            setup: Arc::clone(setup),
            thresholds: shared.thresholds.clone(),
        }
    }

    /// Also reports the profile's warnings, and records its `cleanup: true` for the run.
    pub(super) fn parse_load_request(
        &self,
        name: String,
        text: String,
        runners: u32,
    ) -> Result<LoadRequest, Failure> {
        let files = &self.benchmark.files;
        let base_path = files.load_profile_path();
        let (parsed, resolved) = parse_profile(&name, &text, &base_path)?;
        // A scenario chooses the length and the connections of its specs itself, so the user cannot correct them.
        let role = self.benchmark.plugin.manifest().declarations.role;
        let of_specs = resolved
            .warnings
            .iter()
            .filter(|_| role != Some(Role::Scenario));
        let of_file = parsed.warnings.iter().cloned().map(Warning::AtKey);
        // The plugin has built the specs, so their positions mean nothing to the user.
        let without_position = of_file.chain(of_specs.cloned()).filter_map(|warning| {
            let problem = warning.problem()?;
            let key = key_without_position(&problem.path);
            Some(warning.with_message(format!("{key}: {}", problem.message)))
        });
        self.review_profile(&name, without_position)?;
        let mut profile = parsed.profile;
        profile.files = Some(files.clone());
        profile.scope = self.setup.load_scope(&profile);
        let requests_cleanup = profile.cleanup == Some(true);
        if requests_cleanup && !self.benchmark.plugin.is_trusted() {
            return Err(invalid_load(
                &name,
                "a third-party plugin's profile cannot contain `cleanup`; only the user can request it, with --cleanup",
            ));
        }
        self.session.gate().load_objects().is_deletion_requested |= requests_cleanup;
        if !self.benchmark.has_user_profile && profile.specs.iter().any(|spec| spec.user.is_some())
        {
            let checked = self.session.gate().check_impersonation(Caller::Benchmark);
            checked.map_err(|denial| failure("denied", denial.to_string()))?;
        }
        for entry in profile.specs.iter().flat_map(|spec| &spec.entries) {
            match &entry.plugin {
                PluginRef::Path(path) => files.check_plugin(path)?,
                PluginRef::Reference(name) => files.check_reference(name)?,
                PluginRef::Name(name) => files.check_name(name)?,
            }
        }
        let thresholds =
            run_thresholds(&name, &profile).map_err(|error| invalid_load(&name, error))?;
        self.thresholds.check(&thresholds)?;
        self.thresholds
            .check_phase_names(&name, &phase_names(&name, &profile))?;
        Ok(LoadRequest {
            thresholds,
            name,
            text,
            base_path,
            profile,
            resolved,
            runners,
        })
    }

    /// Reports the warnings about the profile of a load, and rejects its keys that have no effect.
    pub(super) fn review_profile(
        &self,
        load: &str,
        warnings: impl IntoIterator<Item = Warning>,
    ) -> Result<(), Failure> {
        // The user's own profile was reviewed when the run was resolved.
        if self.benchmark.has_user_profile {
            return Ok(());
        }
        // Without the common keys, the plugin has written the specs itself, and the user cannot correct them.
        let declarations = &self.benchmark.plugin.manifest().declarations;
        let is_lenient = self.benchmark.is_lenient || declarations.common_keys.is_none();
        let print = &mut |warning: Warning| self.warn_about_load(warning.to_string());
        let mut review = InputReview::new(is_lenient, print);
        for warning in warnings {
            review.add(warning.with_message(format!("load `{load}`: {warning}")));
        }
        let reviewed = review.finish().map(drop);
        reviewed.map_err(|ignored| failure("invalid-config", ignored.to_string()))
    }

    pub(super) fn warn_about_load(&self, message: String) {
        // A plugin may start a load without validating it, and that start begins the run.
        if !self.benchmark.is_dry_run() {
            self.progress.warn(&message);
        }
        self.benchmark
            .profile_warnings
            .lock()
            .insert(message.clone());
        self.recorder
            .add_distinct_finding(Severity::Warning, code::INPUT_WARNING, message);
    }

    /// Applies to loads that use the user's credentials.
    pub(super) async fn warn_about_denials(&self, phases: &[PreparedPhase]) {
        for warning in preflight::denial_warnings(self.session.cluster(), phases).await {
            self.warn_about_load(warning);
        }
    }
}

/// For example, `specs[0].rate` becomes `rate`.
fn key_without_position(path: &str) -> &str {
    path.split_once('.').map_or(path, |(_, key)| key)
}

pub(super) fn invalid_load(load: &str, reason: impl std::fmt::Display) -> Failure {
    failure(
        "invalid",
        format!("load `{load}`: {}", reason.to_string().trim_end()),
    )
}

/// Parses a load's profile as if it were a file in `base_path`.
pub(super) fn parse_profile(
    name: &str,
    text: &str,
    base_path: &Path,
) -> Result<(ParsedProfile, ResolvedProfile), Failure> {
    if text.len() > MAX_PROFILE_BYTES {
        let mib = MAX_PROFILE_BYTES >> 20;
        return Err(invalid_load(
            name,
            format!("the profile exceeds the limit of {mib} MiB"),
        ));
    }
    let parsed =
        profile::parse_generated(text, base_path).map_err(|error| invalid_load(name, error))?;
    let resolved = parsed
        .profile
        .resolve()
        .map_err(|error| invalid_load(name, error))?;
    // `common.thresholds` includes the thresholds of the specs, so only a surplus is at the top level.
    let in_specs = parsed
        .profile
        .specs
        .iter()
        .flat_map(|spec| &spec.thresholds);
    if parsed.profile.common.thresholds.len() > in_specs.count() {
        return Err(invalid_load(
            name,
            "a plugin's profile cannot contain top-level thresholds, because they apply to the whole run; set them in a spec, or in the benchmark's configuration",
        ));
    }
    if !parsed.profile.common.setup.is_empty() {
        return Err(invalid_load(
            name,
            "a plugin's profile cannot contain `setup`; a benchmark creates objects with `create` or a bulk operation",
        ));
    }
    if parsed.profile.common.observe.is_some() {
        let reason = "a plugin's profile cannot contain `observe`; use --observe";
        return Err(invalid_load(name, reason));
    }
    if parsed.profile.common.control_plane.is_some() {
        let reason =
            "a plugin's profile cannot contain `controlPlane`; only the user selects the target";
        return Err(invalid_load(name, reason));
    }
    if !parsed.profile.common.grants.is_empty() {
        return Err(invalid_load(
            name,
            "a plugin's profile cannot contain grants; only the user can grant access, with --grant",
        ));
    }
    if parsed.profile.order == profile::PhaseOrder::Concurrent {
        return Err(invalid_load(
            name,
            "a plugin's profile cannot contain several `loads`; a benchmark starts each load itself",
        ));
    }
    Ok((parsed, resolved))
}

fn run_thresholds(load: &str, profile: &Profile) -> Result<Vec<ThresholdSpec>, ParseError> {
    let thresholds = profile
        .specs
        .iter()
        .zip(phase_names(load, profile))
        .flat_map(|(spec, phase)| {
            spec.thresholds
                .iter()
                .map(move |threshold| threshold.in_load(&phase))
        });
    thresholds.collect()
}

fn phase_names(load: &str, profile: &Profile) -> Vec<String> {
    profile
        .specs
        .iter()
        .enumerate()
        .map(|(index, spec)| phase_name(load, spec.name.as_deref(), index, profile.specs.len() > 1))
        .collect()
}

pub(super) fn phase_name(
    load: &str,
    spec: Option<&str>,
    index: usize,
    is_multi_phase: bool,
) -> String {
    match spec {
        Some(spec) => format!("{load} {spec}"),
        None if is_multi_phase => format!("{load}-{}", index + 1),
        None => load.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn top_level_key_keeps_its_name() {
        assert_eq!(key_without_position("specs[0].rate"), "rate");
        assert_eq!(key_without_position("unknown"), "unknown");
    }
}
