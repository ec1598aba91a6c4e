//! Validates and previews every variant before the first run.

use std::sync::atomic::{AtomicUsize, Ordering};

use anyhow::anyhow;
use kperf_input::{overrides::Override, settings::Settings, warning::InputReview};
use kperf_plan::{Mode, Warning};
use kperf_process::{
    exit_code::{Exit, ExitError, OrExit as _, bail_usage},
    shutdown::Shutdown,
    terminal::{line_filter::LineFilter, slow_step::SlowStep},
};
use kperf_run::{output::live_progress::LiveView, setup::program_checks};
use kperf_text::flag;

use super::{
    Experiment,
    commands::{self, Stage},
    inputs::Inputs,
    readiness, tabulation,
    time_estimate::TimeEstimate,
    variants::{Variant, closest_flag},
};

pub struct Validated {
    pub(super) estimate: TimeEstimate,
    pub(super) inputs: Inputs,
    /// The warnings about the experiment as a whole, for the report of each run.
    pub(super) warnings: Vec<String>,
    /// The variables of each variant, as its reports record them.
    pub(super) variable_facts: Vec<Vec<(String, String)>>,
}

/// The resolved plans, in the order of the variants.
#[derive(Default)]
struct CheckedVariants {
    seconds: Vec<f64>,
    digests: Vec<String>,
    settings: Vec<Settings>,
    variable_facts: Vec<Vec<(String, String)>>,
}

impl Experiment<'_> {
    /// Runs no command, and changes nothing in a cluster.
    pub fn validate(&self, warn: &mut dyn FnMut(Warning)) -> Result<Validated, ExitError> {
        let (_step, finished) = SlowStep::counted(format!(
            "validating {}",
            kperf_text::count(self.variants.len(), "variant")
        ));
        // The files that were opened before, such as the exporters of the table, are no inputs of the runs.
        let (result, opened) = self.base.loader().opened_files().isolate(|| {
            self.check_variants(&finished, warn).map(|checked| {
                let unread_variables = self.unread_variable_warnings(&checked.settings);
                (checked, unread_variables)
            })
        });
        let (checked, unread_variables) = result?;
        let inputs = Inputs::new(self, opened);

        let mut review = InputReview::new(self.base.accepts_ignored_input(), warn);
        review.extend(self.file_warnings.iter().cloned());
        review.extend(unread_variables);
        review.extend(self.base.outputs.replaced_settings());
        review.extend(self.replaced_settings());
        review.extend(self.likely_mistakes());
        review.extend(self.difference_warnings(&checked.digests, &inputs));
        let about_tolerances = tabulation::tolerance_warnings(&self.table);
        let table_findings = Vec::from_iter(about_tolerances.iter().map(Warning::to_string));
        review.extend(about_tolerances);
        let mut warnings = review.finish().or_exit(Exit::Usage)?;
        // The table has its own findings about tolerances.
        warnings.retain(|warning| !table_findings.contains(warning));
        Ok(Validated {
            estimate: TimeEstimate::new(checked.seconds),
            inputs,
            warnings,
            variable_facts: checked.variable_facts,
        })
    }

    /// Counts the checked variants in `finished`.
    fn check_variants(
        &self,
        finished: &AtomicUsize,
        warn: &mut dyn FnMut(Warning),
    ) -> Result<CheckedVariants, ExitError> {
        let mut checked = CheckedVariants::default();
        for variant in &self.variants {
            check_interruption(&self.base.invocation.shutdown)?;
            self.check_commands(variant, warn)?;
            self.check_plan(variant, &mut checked, warn)
                .map_err(|error| in_variant(self.suggest_flag(error, variant), variant))?;
            finished.fetch_add(1, Ordering::Relaxed);
        }
        Ok(checked)
    }

    /// Resolves the plan of a variant as for a dry run, and adds it to `checked`.
    fn check_plan(
        &self,
        variant: &Variant,
        checked: &mut CheckedVariants,
        warn: &mut dyn FnMut(Warning),
    ) -> Result<(), ExitError> {
        let mut request = self.request(variant)?;
        if request.mode == Mode::Execute {
            request.mode = Mode::Preview;
        }
        // Random values in templates must not make the plans differ.
        request.seed.get_or_insert(0);
        let plan = kperf_plan::resolve(&request, warn)?;
        checked.variable_facts.push(plan.job.variable_facts.clone());
        checked.settings.push(plan.job.settings.clone());
        for program in plan.job.setup.programs().flat_map(program_checks::find) {
            self.base.loader().opened_files().add_path(&program);
        }
        match (self.base.mode, variant.before.is_empty()) {
            (Mode::Execute, true) => program_checks::check_startable(&plan.job),
            // A command may build the programs.
            (Mode::Execute, false) => program_checks::check_permitted(&plan.job),
            _ => Ok(()),
        }
        .or_exit(Exit::Usage)?;
        let plan = plan.check(&self.columns, warn)?;
        checked.seconds.push(plan.seconds);
        checked.digests.push(plan.digest);
        if self.base.mode == Mode::Execute {
            readiness::check_target(&request, variant)?;
        }
        Ok(())
    }

    /// The readers of files and configurations reject an unknown name without knowing that flags can vary too.
    fn suggest_flag(&self, error: ExitError, variant: &Variant) -> ExitError {
        let names = variant.overrides.iter().map(Override::name);
        let flag = names
            .filter(|name| {
                !self.variables.contains_key(name) && !self.outline.plugin_keys.contains(name)
            })
            .find_map(|name| closest_flag(&name, &self.outline));
        match flag.filter(|_| error.exit == Exit::Usage) {
            Some(flag) => {
                Exit::Usage.with_error(anyhow!("{error}; did you mean the flag `{flag}`?"))
            }
            None => error,
        }
    }

    fn check_commands(
        &self,
        variant: &Variant,
        warn: &mut dyn FnMut(Warning),
    ) -> Result<(), ExitError> {
        let request = self
            .request(variant)
            .map_err(|error| in_variant(self.suggest_flag(error, variant), variant))?;
        for command in variant.commands() {
            let program = command.program();
            if let Some(location) = &command.location
                && request.names_component(program)
            {
                bail_usage!("{location}: {}", kperf_plan::component_name_error(program));
            }
            let is_allowed = self.base.allowed_programs.contains(&program.to_owned());
            let problem = match &command.location {
                _ if !commands::exists(command) => format!(
                    "the program `{program}` was not found; install it, or check its path, which is relative to {}",
                    command.directory.display()
                ),
                // `validate` has no `--allow`.
                Some(location) if !is_allowed && self.base.mode != Mode::Validate => format!(
                    "{location}: the program `{program}` is not allowed to run; to allow it, add {}",
                    flag("--allow", program)
                ),
                _ => continue,
            };
            if self.base.mode == Mode::Execute {
                bail_usage!("{problem}");
            }
            warn(Warning::General(problem));
        }
        Ok(())
    }

    /// Prints the commands and the preview of each variant, without the lines that the first preview has printed.
    pub(super) fn preview(
        &self,
        validated: &Validated,
        live: &LiveView,
    ) -> Result<Exit, ExitError> {
        let mut summary = format!("experiment: {}", self.describe());
        let mut filter = LineFilter::default();
        for (index, variant) in self.variants.iter().enumerate() {
            check_interruption(&self.base.invocation.shutdown)?;
            let mut heading = format!("variant {}", variant.name);
            if index > 0 {
                heading += " (only lines that differ from the first variant)";
            }
            for stage in [Stage::Before, Stage::After] {
                for command in stage.commands(variant) {
                    let command = self.redactor.preview(command, &variant.values);
                    heading += &format!("\n{}: {command}", stage.key());
                }
            }
            live.print_message(&heading);
            let previewed = filter
                .apply(|| kperf_plan::run(&self.request(variant)?, None, live.detached()))
                .and_then(|exit| match exit {
                    Exit::Success => Ok(()),
                    exit => Err(anyhow!("the dry run failed")).or_exit(exit),
                });
            match previewed {
                Err(error) if !variant.before.is_empty() && error.exit != Exit::Interrupted => live
                    .warn(format_args!(
                        "cannot preview the run without its `before` commands: {error}"
                    )),
                previewed => previewed.map_err(|error| in_variant(error, variant))?,
            }
            summary += &format!("\n{}", variant.name);
        }
        live.print_message(&summary);
        live.print_message(&format!(
            "estimated time: {}",
            validated.estimate.total(self.repeat)
        ));
        Ok(Exit::Success)
    }
}

fn check_interruption(shutdown: &Shutdown) -> Result<(), ExitError> {
    match shutdown.is_requested() {
        true => Err(Exit::Interrupted.with_error(anyhow!(
            "interrupted before the first run; nothing was changed"
        ))),
        false => Ok(()),
    }
}

fn in_variant(error: ExitError, variant: &Variant) -> ExitError {
    match variant.name.as_str() {
        "" => error,
        name => error.exit.with_error(anyhow!("variant {name}: {error}")),
    }
}
