//! The plans of runner group files: one job for each group.

use std::{
    cell::RefCell,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, bail};
use kperf_cluster::access::grant::Grant;
use kperf_input::{
    common_keys::CommonKeys,
    plugins::{file_access::FileAccess, shorthands},
    profile::GroupFile,
    settings::Origin,
};
use kperf_process::{
    blocking_runtime::BlockingRuntime,
    exit_code::{Exit, ExitError, OrExit as _, bail_usage},
};
use kperf_run::{
    earlier_reports::{self, InputLoading},
    job::Job,
    output::{
        live_progress::LiveView,
        selection::{OutputSelection, protect_inputs},
        url_redaction::redact_urls,
    },
    setup::Setup,
};
use kperf_workloads::{
    load::{object_hints, required_grants},
    runner_group::{
        Group, GroupOptions, Launcher, Site, SpecUri, Supervision, connect, find_groups,
        report_results,
    },
    threshold_validation::PlannedLoad,
};

use super::{
    Mode, Resolver, RunRequest, Warning,
    load::{check_programs, check_thresholds},
    unused_flags::{Feature, UsedFeatures},
};

/// `rg run` or `rg result`, as written.
pub struct GroupRequest {
    /// The settings of every group, without input and outputs.
    pub run: RunRequest,
    /// `{group}` stands for the name of the group.
    pub outputs: OutputSelection,
}

impl GroupRequest {
    /// Validates all files, then runs their groups. Each URI comes with its text as written.
    pub fn launch(
        &self,
        uris: &[(SpecUri, String)],
        options: &GroupOptions,
        launcher: Launcher,
        live: &LiveView,
    ) -> Result<Exit, ExitError> {
        let writes_outputs =
            launcher.mode == Mode::Execute && launcher.supervision != Supervision::Detached;
        let invocation = &self.run.invocation;
        let loading =
            (writes_outputs && !self.outputs.outputs.is_empty()).then(|| self.begin_loading(uris));
        self.check_destinations(uris.len())?;
        let overrides = self.run.parameters.to_overrides().or_exit(Exit::Usage)?;
        let is_local = matches!(launcher.site, Site::Local(_));
        let is_untrusted = |uri: &SpecUri| matches!(uri, SpecUri::ConfigMap { .. });
        let target = self.run.target()?;
        // The driver contacts the cluster for the pods. `connect` rejects `--sim`, also in a dry run.
        let needs_cluster = (!is_local && self.run.has_disposable_target())
            || uris.iter().any(|(uri, _)| is_untrusted(uri));
        let connection = needs_cluster
            .then(|| connect(&target, invocation))
            .transpose()?;
        let (runtime, cluster) = match connection {
            Some(connection) => (connection.runtime, Some(connection.cluster)),
            None => (BlockingRuntime::new().or_exit(Exit::Failure)?, None),
        };
        // The launcher sends no load, but local runners share its cache.
        let plugins = self
            .run
            .new_plugins()?
            .sending_load(is_local && launcher.mode == Mode::Execute);
        // The warnings about the current group.
        let messages = RefCell::new(Vec::new());
        let warn = &mut |warning: Warning| {
            messages.borrow_mut().push(warning.to_string());
            live.warn(warning);
        };
        let mut resolver = Resolver::new(&self.run, plugins, warn);
        let mut inputs = Vec::<(&SpecUri, String, GroupFile, Job)>::new();
        for (uri, text) in uris {
            let reading = uri.read(cluster.as_ref(), self.run.parameters.is_lenient, &overrides);
            let mut file = runtime.block_on(reading).or_exit(Exit::Usage)?;
            let name = file.name.clone().unwrap_or_else(|| uri.default_name());
            if inputs.iter().any(|(_, other, _, _)| *other == name) {
                bail_usage!(
                    "duplicate runner group name {name}; set a different `name` in one of the files"
                );
            }
            if is_untrusted(uri) {
                check_untrusted_file(&file, &self.run.grants, options)
                    .with_context(|| text.clone())
                    .or_exit(Exit::Usage)?;
                // An untrusted file must not be able to send local files to the cluster.
                file.profile.files = Some(FileAccess::none());
            } else {
                file.profile
                    .set_files_directory(self.run.loader(), self.run.files.as_deref());
            }
            resolver.warn_all(&file.warnings);
            resolver.warn_all(&file.profile.apply_kperf_shares().or_exit(Exit::Usage)?);
            let pod_keys = file.pod_keys();
            if is_local && !pod_keys.is_empty() {
                live.print_message(&format!(
                    "runner group {name}: local runners have no pods, so these keys do not apply: {}",
                    pod_keys.join(", ")
                ));
            }
            record_flags(&mut file, options);
            resolver.report_all(file.profile.resolve().or_exit(Exit::Usage)?.warnings);
            let files = file.profile.files(self.run.loader());
            let mut job = self.job(&mut resolver, &name, &file.profile.common, &files)?;
            let spec = |job: &Job| job.target.control_plane().map(|choice| choice.spec.clone());
            if inputs
                .first()
                .is_some_and(|(_, _, _, first)| spec(first) != spec(&job))
            {
                bail_usage!(
                    "{text}: the runner groups share one control plane; give them the same `controlPlane`"
                );
            }
            protect_inputs(&job.outputs, &self.protected_files(uris))?;
            job.deletes_load_objects = self.run.cleans_up_loads(file.profile.cleanup);
            if launcher.supervision == Supervision::Detached {
                check_detached(&file, &job)?;
            }
            job.input_warnings.extend(messages.take());
            inputs.push((uri, name, file, job));
        }
        if writes_outputs {
            earlier_reports::track(
                invocation,
                loading,
                inputs.iter().flat_map(|(_, _, _, job)| &job.outputs),
            );
        }
        let launch_id = launcher.launch_id(&target, invocation);
        let mut groups = Vec::with_capacity(inputs.len());
        for (uri, name, file, mut job) in inputs {
            let options = GroupOptions {
                launch_id: Some(launch_id.clone()),
                ..options.clone()
            };
            let group = launcher.prepare(file, &name, options, &job, &mut resolver.plugins)?;
            if is_untrusted(uri) {
                check_untrusted_load(&group).or_exit(Exit::Usage)?;
            }
            check_thresholds(&job, group.phases(), true).or_exit(Exit::Usage)?;
            check_programs(&job, &group.setup, group.phases()).or_exit(Exit::Usage)?;
            let mut warnings = PlannedLoad::new(group.phases()).warnings(&job);
            warnings.extend(used_features(&launcher).check_flags(&self.run.given_flags)?);
            let about_input = [
                object_hints::warnings(group.phases(), false),
                group.setup.warnings(),
                // Another group may use a variable.
                job.settings
                    .without_effect(uris.len() == 1, self.run.loader().opened_files()),
            ];
            warnings.extend(about_input.iter().flatten().map(Warning::to_string));
            live.warn_all(&warnings);
            job.input_warnings.extend(warnings);
            live.warn_all(&group.warnings);
            groups.push((job, group));
        }
        let mode = launcher.mode;
        let exit = launcher.launch(groups, live.detached())?.exit;
        if mode == Mode::Preview {
            live.print_message("dry run: the runner groups are valid and were not started");
        }
        Ok(exit)
    }

    /// Reports the results of the named groups, or of all groups in the namespace.
    pub fn report(
        &self,
        namespace: &str,
        names: &[String],
        live: &LiveView,
    ) -> Result<Exit, ExitError> {
        let invocation = &self.run.invocation;
        let connection = connect(&self.run.target()?, invocation)?;
        let groups = find_groups(&connection, namespace, names)?;
        if groups.is_empty() {
            bail_usage!(
                "no runner groups found in namespace {namespace}; create one with `kperf-host rg run`"
            );
        }
        self.check_destinations(groups.len())?;
        let warn = &mut |warning: Warning| live.warn(warning);
        let mut resolver = Resolver::new(&self.run, self.run.new_plugins()?, warn);
        let mut jobs = Vec::with_capacity(groups.len());
        for group in groups {
            let (common, files) = (CommonKeys::default(), FileAccess::none());
            let job = self.job(&mut resolver, &group.name, &common, &files)?;
            self.run.protect_inputs(&job.outputs)?;
            jobs.push((group, job));
        }
        // Until the groups are found, an earlier file may be the only copy of their results.
        earlier_reports::track(
            invocation,
            None,
            jobs.iter().flat_map(|(_, job)| &job.outputs),
        )
        .replace();
        report_results(&connection.resolved, jobs, invocation, live)
    }

    fn job(
        &self,
        resolver: &mut Resolver<'_>,
        group: &str,
        common: &CommonKeys,
        files: &FileAccess,
    ) -> Result<Job, ExitError> {
        let mut selection = self.outputs.clone();
        for output in &mut selection.outputs {
            *output = output.replace("{group}", group);
        }
        Ok(Job {
            outputs: selection.prepare(&mut resolver.plugins)?,
            // The set-up depends on the run ID, so it is part of the prepared group.
            ..resolver.job(common, files, Setup::default())?
        })
    }

    /// Tracks the outputs that do not depend on the name of a group, which only the input has.
    fn begin_loading(&self, uris: &[(SpecUri, String)]) -> InputLoading {
        let loading = InputLoading::begin(&self.run.invocation);
        let mut selection = self.outputs.clone();
        selection.outputs.retain(|text| !text.contains("{group}"));
        loading.set_labels(&self.run.labels);
        loading.track_selection(&selection, self.protected_files(uris));
        loading
    }

    fn protected_files(&self, uris: &[(SpecUri, String)]) -> Vec<PathBuf> {
        let mut files = self.run.protected_files();
        files.extend(
            uris.iter()
                .filter_map(|(uri, _)| local_path(uri))
                .map(Path::to_owned),
        );
        files
    }

    /// Rejects a destination that several groups would share.
    fn check_destinations(&self, groups: usize) -> Result<(), ExitError> {
        match self
            .outputs
            .outputs
            .iter()
            .find(|text| !text.contains("{group}"))
        {
            Some(text) if groups > 1 => bail_usage!(
                "{}: {groups} runner groups would write to the same destination; add {{group}} to the destination, as in --output json=result-{{group}}.json",
                kperf_text::flag("--output", redact_urls(text))
            ),
            _ => Ok(()),
        }
    }
}

fn local_path(uri: &SpecUri) -> Option<&Path> {
    match uri {
        SpecUri::File(path) => Some(path),
        SpecUri::ConfigMap { .. } => None,
    }
}

/// Records the keys to which the flags give another value.
fn record_flags(file: &mut GroupFile, options: &GroupOptions) {
    let flags = [
        (
            "count",
            "--runners",
            options.count.is_some_and(|count| count != file.count),
        ),
        (
            "image",
            "--runner-image",
            options.image.is_some() && options.image != file.image,
        ),
        ("nodeAffinity", "--affinity", !options.affinity.is_empty()),
        (
            "readyTimeout",
            "--ready-timeout",
            options.ready_timeout.is_some() && options.ready_timeout != file.ready_timeout,
        ),
    ];
    for (key, flag, is_replaced) in flags {
        if is_replaced {
            let settings = &mut file.profile.common.settings;
            settings.record_change(Origin::flag(flag), key);
        }
    }
}

fn used_features(launcher: &Launcher) -> UsedFeatures {
    let has_pods = matches!(launcher.site, Site::Cluster { .. });
    let mut used = UsedFeatures::default();
    used.record(Feature::Load, true);
    // Any of the groups may start a program.
    used.record(Feature::Programs, true);
    used.record(Feature::DefaultUserAgent, true);
    used.record(Feature::RunnerPods, has_pods);
    used.record(Feature::Namespace, has_pods);
    used.record(
        Feature::Result,
        launcher.supervision != Supervision::Detached,
    );
    used
}

/// Rejects the settings that need a launcher until the end of the load.
fn check_detached(file: &GroupFile, job: &Job) -> Result<(), ExitError> {
    let in_file = |setting: &str| format!("{}: {setting}", file.location("loadProfile"));
    let (setting, task) = if file.profile.needs_namespace() {
        (
            in_file("a load with `setup`, `$namespace` or a manifest"),
            "delete the run's namespace",
        )
    } else if file.profile.cleanup == Some(true) {
        (in_file("`cleanup: true`"), "delete the load's objects")
    } else if job.deletes_load_objects {
        ("--cleanup".to_owned(), "delete the load's objects")
    } else if !job.observe.is_empty() {
        ("`observe`".to_owned(), "poll the components")
    } else if let Some(threshold) = job
        .thresholds
        .iter()
        .find(|threshold| threshold.merged_reports_problem().is_some())
    {
        (
            format!(
                "the threshold `{}`",
                kperf_text::line(threshold.expression())
            ),
            "evaluate it",
        )
    } else {
        return Ok(());
    };
    bail_usage!("{setting} requires --wait or --local: this process must keep running to {task}")
}

/// Checks a group file from a ConfigMap, which is untrusted because others may have written it. Its grants and image
/// must be confirmed by flags, and it must not set a service account, a set-up or `observe`.
fn check_untrusted_file(
    file: &GroupFile,
    granted: &[Grant],
    options: &GroupOptions,
) -> anyhow::Result<()> {
    if let Some(account) = &file.service_account {
        bail!(
            "the runner group file in the ConfigMap requests service account {account}; to allow this, save the file locally \
             and pass its path to --runnergroup"
        );
    }
    if !file.profile.common.setup.is_empty() {
        bail!(
            "the runner group file in the ConfigMap has a `setup`, which would be applied with your credentials; to allow \
             this, save the file locally and pass its path to --runnergroup"
        );
    }
    if file.profile.common.observe.is_some() {
        bail!(
            "the runner group file in the ConfigMap has `observe`, which would send requests from this machine; use --observe instead"
        );
    }
    if file.profile.common.control_plane.is_some() {
        bail!(
            "the runner group file in the ConfigMap has `controlPlane`, which configures programs on this machine; save the file locally"
        );
    }
    let requested = file.grants.iter().chain(&file.profile.common.grants);
    let missing: Vec<&Grant> = requested.filter(|grant| !granted.contains(grant)).collect();
    let mut flags = Vec::new();
    let has_missing_grants = !missing.is_empty();
    if has_missing_grants {
        flags.push(required_grants::format_flags(missing));
    }
    if let Some(image) = file.image.as_ref().filter(|_| options.image.is_none()) {
        flags.push(kperf_text::flag("--runner-image", image));
    }
    if flags.is_empty() {
        return Ok(());
    }
    let unconfirmed = match (has_missing_grants, flags.len()) {
        (false, _) => "a runner image",
        (true, 1) => "plugin grants",
        (true, _) => "plugin grants and a runner image",
    };
    bail!(
        "the runner group file in the ConfigMap requests {unconfirmed}; to allow this, add {}",
        flags.join(" ")
    )
}

/// Rejects the `request` generator in a group file from a ConfigMap: it is built in, so it needs no grants, and it can
/// send any request. Checks the loaded plugins, because a file can name a plugin in several ways.
fn check_untrusted_load(group: &Group) -> anyhow::Result<()> {
    let mut entries = group.phases().iter().flat_map(|phase| &phase.generators);
    match entries.find(|entry| shorthands::is_plugin(&entry.plugin, shorthands::REQUEST)) {
        None => Ok(()),
        Some(entry) => bail!(
            "{}: the runner group file in the ConfigMap uses `request` or `steps`, which can send any request with your \
             permissions; to allow this, save the file locally and pass its path to --runnergroup",
            entry.location
        ),
    }
}
