//! Validates a file of any format without a cluster.

mod file_result;

use std::{path::Path, sync::Arc};

use anyhow::anyhow;
use kperf_input::{
    format_detection::{FileKind, with_article},
    profile::{self, Profile},
    warning::InputReview,
};
use kperf_monitoring::server_metrics::prometheus::Queries;
use kperf_process::{
    exit_code::{Exit, ExitError, OrExit as _, bail_usage},
    terminal,
};
use kperf_run::output::live_progress::LiveView;
use kperf_workloads::runner_group::{GroupOptions, prepare};

pub use self::file_result::FileResult;
use super::{Resolver, RunRequest, Warning, Workload, load::Schedule};

/// Validates the file of `request`, and returns a short description of it. With `show`, prints the normal form of
/// a profile.
pub fn validate(
    file: &Path,
    kind: FileKind,
    request: &RunRequest,
    show: bool,
    result: &mut FileResult,
    live: &LiveView,
) -> Result<String, ExitError> {
    let warn = &mut |warning: Warning| result.warn(warning, live);
    let resolver = Resolver::new(request, request.new_plugins()?, warn);
    let check = |name: &str, exit| match exit {
        Exit::Success => Ok(()),
        exit => Err(anyhow!("invalid {name}: the dry run failed")).or_exit(exit),
    };
    let dry_run_view = live.detached();
    match &kind {
        FileKind::Profile => resolver.validate_profile(file, show),
        FileKind::RunnerGroup => resolver.validate_runner_group(file),
        FileKind::Rules => resolver.validate_queries(file),
        FileKind::Suite { tests, .. } => {
            check("suite", super::run(request, None, dry_run_view)?)?;
            Ok(format!(
                "a suite of {}",
                kperf_text::count(tests.len(), "test")
            ))
        }
        FileKind::Workload(workload) => {
            let name = workload.file_type.name.clone();
            let plan = resolver.resolve(Some(kind))?;
            let profile_warnings = match &plan.workload {
                Workload::Benchmark(benchmark) => Arc::clone(&benchmark.profile_warnings),
                Workload::Load(_) => Arc::default(),
            };
            check(&name, plan.run(dry_run_view)?.exit)?;
            for warning in profile_warnings.lock().iter() {
                result.warn(Warning::General(warning.clone()), live);
            }
            Ok(with_article(&name))
        }
    }
}

impl Resolver<'_> {
    fn validate_load(self, profile: Profile) -> Result<(), ExitError> {
        let mut review = InputReview::new(self.request.accepts_ignored_input(), self.warn);
        let warn = &mut |warning| review.add(warning);
        let plan =
            Resolver::new(self.request, self.plugins, warn).load(profile, Schedule::Profile)?;
        review.extend(
            plan.job
                .settings
                .without_effect(true, self.request.loader().opened_files()),
        );
        review.finish().map(drop).or_exit(Exit::Usage)
    }

    fn validate_profile(mut self, file: &Path, show: bool) -> Result<String, ExitError> {
        let profile = self.read_profile(file)?;
        self.validate_load(profile.clone())?;
        if show {
            let resolved = profile.resolve().or_exit(Exit::Usage)?;
            terminal::write_data(&profile.to_yaml(&resolved).or_exit(Exit::Failure)?)?;
        }
        let entries: usize = profile.specs.iter().map(|spec| spec.entries.len()).sum();
        Ok(format!(
            "{}, {}",
            kperf_text::count(profile.specs.len(), "spec"),
            kperf_text::count_as(entries, "request entry", "request entries")
        ))
    }

    fn validate_runner_group(mut self, file: &Path) -> Result<String, ExitError> {
        let overrides = self
            .request
            .parameters
            .to_overrides()
            .or_exit(Exit::Usage)?;
        let mut group = profile::read_group(file, self.request.parameters.is_lenient, &overrides)
            .or_exit(Exit::Usage)?;
        self.warn_all(&group.warnings);
        self.warn_all(&group.profile.apply_kperf_shares().or_exit(Exit::Usage)?);
        group
            .profile
            .set_files_directory(self.request.loader(), self.request.files.as_deref());
        // The flags of `rg run` may supply the image and the grants later.
        let options = GroupOptions {
            image: Some(group.image.clone().unwrap_or_else(|| "image".to_owned())),
            is_simulator: true,
            ..GroupOptions::default()
        };
        prepare(group.clone(), "group", options, &mut self.plugins)?.in_namespace("default")?;
        let request = RunRequest {
            runners: Some(group.count),
            is_kperf_command: true,
            ..self.request.clone()
        };
        Resolver::new(&request, self.plugins, self.warn).validate_load(group.profile)?;
        Ok(format!(
            "a runner group with {}, for `kperf-host rg run --runnergroup`",
            kperf_text::count(group.count, "runner")
        ))
    }

    fn validate_queries(mut self, file: &Path) -> Result<String, ExitError> {
        if !self
            .request
            .parameters
            .to_overrides()
            .or_exit(Exit::Usage)?
            .is_empty()
        {
            bail_usage!(
                "{} has no variables, so --set and --variables do not apply",
                file.display()
            );
        }
        let queries = Queries::read(file, &mut self.plugins).or_exit(Exit::Usage)?;
        for warning in queries.warnings {
            (self.warn)(Warning::General(warning));
        }
        Ok("Prometheus queries, for `kperf-host audit --queries`".to_owned())
    }
}
