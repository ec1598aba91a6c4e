//! `plugin new`: creates a plugin project that is ready to build.

use std::path::PathBuf;

use anyhow::{Context as _, anyhow};
use clap::Args;
use kperf_plugins::Template;
use kperf_process::{
    exit_code::{Exit, ExitError, OrExit as _},
    terminal,
};

pub(super) fn run(args: &NewArgs) -> Result<Exit, ExitError> {
    let (world, language) = (&*args.world, &*args.language);
    let candidates: Vec<Template> = kperf_plugins::templates()
        .into_iter()
        .filter(|template| template.language == language)
        .collect();
    let Some(template) = candidates.iter().find(|template| template.world == world) else {
        let worlds: Vec<&str> = candidates.iter().map(|template| template.world).collect();
        let message = format!(
            "no {world} template exists for {language} yet; available for {language}: {}. All languages use the same \
                 interface, which every new project has in its `wit` directory",
            worlds.join(", ")
        );
        return Err(anyhow!(message)).or_exit(Exit::Usage);
    };
    let dir = args
        .path
        .clone()
        .unwrap_or_else(|| PathBuf::from(&args.name));
    let written = template
        .write(&dir, &args.name)
        .with_context(|| format!("cannot create the project {}", dir.display()))
        .or_exit(Exit::Usage)?;
    terminal::print_message(format_args!(
        "created {} files in {dir}; see {dir}/README.md for how to build and use the plugin",
        written.len(),
        dir = dir.display(),
    ));
    Ok(Exit::Success)
}

/// Worlds that have a template.
const WORLDS: [&str; 4] = ["benchmark", "exporter", "generator", "tool"];
const LANGUAGES: [&str; 5] = ["c", "go", "javascript", "python", "rust"];

#[derive(Debug, Args)]
#[command(after_long_help = "\
The project's README explains how to build, test and use the plugin. The project has its own copy of
the SDK or WIT, which `plugin update-sdk` updates.

Templates:
  rust                    generator, benchmark, exporter, tool
  go, javascript, python  generator, benchmark, exporter
  c                       generator

Examples:
  kperf-host plugin new hot_pods
  kperf-host plugin new my_exporter --world exporter --language python")]
pub struct NewArgs {
    /// Name of the plugin and its directory: lower-case words separated by `-` or `_`.
    pub name: String,
    /// Kind: generator, benchmark, exporter or tool.
    ///
    /// The kind is the plugin's WIT world [possible values: benchmark, exporter, generator, tool].
    #[arg(long, value_name = "WORLD", default_value = "generator", value_parser = WORLDS, hide_possible_values = true)]
    pub world: String,
    /// Language: rust, go, c, python or javascript.
    ///
    /// The project's programming language [possible values: c, go, javascript, python, rust].
    #[arg(long, value_name = "LANGUAGE", default_value = "rust", value_parser = LANGUAGES, hide_possible_values = true)]
    pub language: String,
    /// Directory to create [default: ./NAME].
    #[arg(long, value_name = "DIR")]
    pub path: Option<PathBuf>,
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn flag_choices_match_available_templates() {
        let templates = kperf_plugins::templates();
        let worlds: BTreeSet<&str> = templates.iter().map(|template| template.world).collect();
        let languages: BTreeSet<&str> =
            templates.iter().map(|template| template.language).collect();
        assert!(worlds.into_iter().eq(WORLDS));
        assert!(languages.into_iter().eq(LANGUAGES));
    }
}
