//! Validates and previews every variant before the first run.

use anyhow::anyhow;
use kperf_text::flag;

use super::{
    Experiment,
    commands::{self, Stage},
    inputs::Inputs,
    readiness,
    time_estimate::TimeEstimate,
    variants::Variant,
};
use crate::{
    output::live_progress::LiveView,
    plan::{self, Mode, Warning},
    plugins::opened_files,
    process::exit_code::{Exit, ExitError, OrExit as _, bail_usage},
    terminal::{line_filter::LineFilter, slow_step::SlowStep},
};

pub struct Validated {
    pub(super) estimate: TimeEstimate,
    pub(super) inputs: Inputs,
}

impl Experiment<'_> {
    /// Runs no command, and changes nothing in a cluster.
    pub fn validate(&self, warn: &mut dyn FnMut(Warning)) -> Result<Validated, ExitError> {
        let _step = SlowStep::start(format!(
            "validating {}",
            kperf_text::count(self.variants.len(), "variant")
        ));
        // The exporters of the table are no inputs of the runs.
        opened_files::take();
        let mut durations = Vec::with_capacity(self.variants.len());
        for variant in &self.variants {
            self.check_commands(variant, warn)?;
            let mut check = || {
                let mut request = self.request(variant)?;
                if request.mode == Mode::Execute {
                    request.mode = Mode::Preview;
                }
                let duration = plan::resolve(&request, warn)?.check(&self.columns, warn)?;
                if self.base.mode == Mode::Execute {
                    readiness::check_target(&request, variant)?;
                }
                Ok(duration)
            };
            durations.push(check().map_err(|error| in_variant(error, variant))?);
        }
        let inputs = Inputs::new(self);
        // With an unused variable, all variants would be the same. Commands can read it from the environment.
        let overrides = self
            .variants
            .iter()
            .take(1)
            .flat_map(|variant| &variant.overrides);
        for item in overrides.filter(|_| self.programs.is_empty()) {
            let name = item.key().to_owned();
            let is_unused = if self.outline.is_template {
                !inputs.mention(&name)
            } else {
                self.variables.contains(&name) && !inputs.mention_variable(&name)
            };
            if is_unused && !self.outline.plugin_keys.contains(&name) {
                warn(Warning::General(format!(
                    "{}: no file of the workload uses `{name}`; check its spelling",
                    item.origin
                )));
            }
        }
        if self.repeat == 1 && !self.table.tolerances.is_empty() {
            let message =
                "a tolerance cannot be tested with one run of each variant; add --repeat 5";
            warn(Warning::General(message.to_owned()));
        }
        Ok(Validated {
            estimate: TimeEstimate::new(durations),
            inputs,
        })
    }

    fn check_commands(
        &self,
        variant: &Variant,
        warn: &mut dyn FnMut(Warning),
    ) -> Result<(), ExitError> {
        for command in variant.commands() {
            let program = command.program();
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
            let mut heading = format!("variant {}", variant.name);
            if index > 0 {
                heading += " (only lines that differ from the first variant)";
            }
            for stage in [Stage::Before, Stage::After] {
                for command in stage.commands(variant) {
                    let command = self.redactor.command(&command.words, &variant.values);
                    heading += &format!("\n{}: {command}", stage.key());
                }
            }
            live.print_message(&heading);
            let previewed = filter
                .apply(|| plan::run(&self.request(variant)?, LiveView::new(live.is_plain())))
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

fn in_variant(error: ExitError, variant: &Variant) -> ExitError {
    match variant.name.as_str() {
        "" => error,
        name => error.exit.with_error(anyhow!("variant {name}: {error}")),
    }
}
