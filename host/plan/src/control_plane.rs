//! Combines `--control-plane` with the key `controlPlane`.

use std::path::{self, Path};

use kperf_input::{
    common_keys::{
        CommonKeys,
        control_plane::{ControlPlaneSpec, KEY},
    },
    overrides::Overrides,
};
use kperf_launcher::Programs;
use kperf_process::exit_code::{Exit, ExitError, OrExit as _, bail_usage};
use kperf_run::{local_control_plane::ControlPlaneChoice, target::TargetChoice};
use kperf_runtime::Plugin;

use super::{Mode, Resolver, Warning, input_file::PluginInput};

impl Resolver<'_> {
    /// Lets `--set` and `--vary` configure the control plane of a plugin whose file has no common keys.
    pub(super) fn configure_control_plane_for_plugin(
        &mut self,
        plugin: &Plugin,
        input: &mut PluginInput,
    ) -> Result<(), ExitError> {
        let manifest = plugin.manifest();
        if manifest.declarations.common_keys.is_some()
            || !manifest.config_schema["properties"][KEY].is_null()
        {
            return Ok(());
        }
        self.take_control_plane_overrides(&mut input.overrides)
    }

    /// Reads the key from the command line, and removes it from the `overrides` of the workload.
    pub(super) fn take_control_plane_overrides(
        &mut self,
        overrides: &mut Overrides,
    ) -> Result<(), ExitError> {
        let mut own = self.request.parameters.sets.clone();
        own.0.retain(|item| item.key() == KEY);
        // The format of the file may have put a prefix before the path.
        overrides
            .0
            .retain(|item| !own.0.iter().any(|own| item.path.ends_with(&own.path)));
        self.control_plane = ControlPlaneSpec::from_overrides(&own).or_exit(Exit::Usage)?;
        Ok(())
    }

    /// Returns the target of a run whose file has these keys.
    pub(super) fn target(&mut self, common: &CommonKeys) -> Result<TargetChoice, ExitError> {
        let request = self.request;
        let spec = self.control_plane.take().or(common.control_plane.clone());
        // Even kperf's commands need consent to start a program, which kperf cannot do.
        let target = match common.programs().next() {
            Some(_) => request.selected_target(),
            None => request.target(),
        };
        let has_webhooks = common.programs().any(|program| program.webhooks.is_some());
        let needs_control_plane = spec.is_some() || has_webhooks;
        let mut choice = match (&spec, target) {
            (_, Ok(TargetChoice::ControlPlane(choice))) => choice,
            // `validate` has no target flags.
            _ if needs_control_plane && request.mode == Mode::Validate => Box::default(),
            (None, target) => return target,
            (Some(_), _) => {
                let message = "this key configures a local control plane; add --control-plane, or remove the key with --set controlPlane=null";
                bail_usage!("{}", common.problem(KEY, message))
            }
        };
        choice.spec = spec.unwrap_or_default();
        choice.log_directory.clone_from(&request.log_directory);
        let file = request.input.file().filter(|file| file.is_file());
        choice.working_directory = file
            .and_then(|file| path::absolute(file).ok())
            .and_then(|file| file.parent().map(Path::to_owned));
        if request.mode != Mode::Validate {
            self.check_allowed_flags(&choice, common)?;
            find_programs(&mut choice, common)?;
        }
        if request.cleanup.keep {
            let message =
                "--keep has no effect: the local control plane is discarded with all its objects";
            (self.warn)(Warning::Ignored(message.to_owned()));
        }
        Ok(TargetChoice::ControlPlane(choice))
    }

    /// A flag can name any file of the user, including a kubeconfig whose credential plugin is any program.
    fn check_allowed_flags(
        &self,
        choice: &ControlPlaneChoice,
        common: &CommonKeys,
    ) -> Result<(), ExitError> {
        if let Some(spec) = common
            .programs()
            .find(|spec| self.request.names_component(&spec.program))
        {
            bail_usage!("{}: {}", spec.location, component_name_error(&spec.program));
        }
        let allowed = &self.request.allowed_programs;
        for (component, settings) in &choice.spec.components {
            if !settings.flags.is_empty() && !allowed.iter().any(|name| name == component.program())
            {
                let message = format!(
                    "flags can make {component} run programs, and read and write your files; to allow them, add --allow {component}"
                );
                bail_usage!(
                    "{}",
                    common.problem(&format!("{}.flags", settings.path), message)
                );
            }
        }
        Ok(())
    }
}

/// The error for a file that runs a program by the name of a component.
pub fn component_name_error(program: &str) -> String {
    format!(
        "with --control-plane, `--allow {program}` permits only the flags of that component; name the program by its path"
    )
}

fn find_programs(choice: &mut ControlPlaneChoice, common: &CommonKeys) -> Result<(), ExitError> {
    let programs = Programs::find(choice.directory.as_deref())
        .map_err(|error| error.context("--control-plane"))
        .or_exit(Exit::Usage)?;
    choice.programs = Some(programs.clone());
    for component in choice.components() {
        if let Err(error) = programs.require(component) {
            let path = match choice.spec.components.get(&component) {
                Some(settings) => settings.path.clone(),
                None => format!("{KEY}.nodes"),
            };
            bail_usage!("{}", common.problem(&path, error.to_string()));
        }
    }
    Ok(())
}
