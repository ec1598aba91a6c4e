//! The properties of a run's input that do not depend on its variables.

use kperf_input::format_detection::FileKind;
use kperf_process::exit_code::{Exit, ExitError, OrExit as _};
use kperf_runtime::World;

use super::{Input, Resolver, RunRequest, check, generator_config};

#[derive(Debug, Default)]
pub struct Outline {
    /// Whether the load flags apply.
    pub is_load: bool,
    /// The flags of the command that can be varied instead of the load flags, separated by spaces.
    pub command_flags: Option<&'static str>,
    /// Whether the host reads `variables` and `experiment` from the file.
    pub has_common_keys: bool,
    /// Whether the file is a template of another tool, which accepts any variable.
    pub is_template: bool,
    /// Whether the plugin runs only the programs that the user's files name.
    pub runs_user_hooks: bool,
    pub is_several_runs: bool,
    /// The name and digest of the plugin. Empty for a profile or a search.
    pub plugin_id: String,
    /// The top-level keys of the plugin's configuration.
    pub plugin_keys: Vec<String>,
}

impl Outline {
    pub fn new(request: &RunRequest) -> Result<Self, ExitError> {
        let ignore = &mut drop;
        let mut resolver = Resolver::new(request, request.new_plugins()?, ignore);
        let (plugin, file_type) = match (&request.input, resolver.detect_input()?) {
            (Input::Check(_), _) => {
                return Ok(Self {
                    command_flags: Some(check::VARIABLE_FLAGS),
                    ..Self::default()
                });
            }
            (Input::Plugin { name, .. }, _) => (name.clone(), None),
            (_, Some(FileKind::Workload(workload))) => (workload.plugin, Some(workload.file_type)),
            (_, kind) => return Ok(Self::without_plugin(request, kind.as_ref())),
        };
        let plugin = resolver
            .plugins
            .load_argument(&plugin)
            .or_exit(Exit::Plugin)?;
        let manifest = plugin.manifest();
        let keys = manifest.config_schema["properties"]
            .as_object()
            .cloned()
            .unwrap_or_default();
        let is_load = manifest.world != World::Benchmark;
        let is_config = file_type
            .as_ref()
            .is_none_or(|file_type| file_type.file.is_none());
        Ok(Self {
            is_load,
            command_flags: None,
            has_common_keys: !is_load && is_config && manifest.declarations.common_keys.is_some(),
            is_template: !is_config
                && file_type.is_some_and(|file_type| file_type.variables.is_some()),
            runs_user_hooks: !is_load && plugin.is_trusted(),
            is_several_runs: false,
            plugin_id: format!("{}@{}", manifest.name, plugin.sha256()),
            plugin_keys: keys.into_iter().map(|(key, _)| key).collect(),
        })
    }

    fn without_plugin(request: &RunRequest, kind: Option<&FileKind>) -> Self {
        let is_several_runs = matches!(kind, Some(FileKind::Suite { .. }))
            || matches!(&request.input, Input::Files { paths, .. } if paths.len() > 1);
        let searched = request.input.file().filter(|_| request.search.is_some());
        let content = searched
            .and_then(|file| generator_config::read_file(file).ok())
            .unwrap_or_default();
        Self {
            is_load: content["operator"].is_null() && content["kind"] != "Pod",
            has_common_keys: !is_several_runs && matches!(kind, None | Some(FileKind::Profile)),
            is_several_runs,
            ..Self::default()
        }
    }
}
