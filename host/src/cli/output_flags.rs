//! `--output NAME[=DEST]` and `--output-set NAME.KEY=VALUE`.

use std::{convert::Infallible, fs::File, io::Read as _, path::Path};

use clap::Args;
use kperf_input::plugins::{Plugins, shorthands};
use kperf_process::exit_code::{ExitError, bail_usage};
pub use kperf_run::output::selection::protect_inputs;
use kperf_run::output::{
    run_exporters::{ExportTarget, ignored_settings},
    selection::OutputSelection,
};

/// Output destinations in addition to the terminal.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Results")]
pub struct OutputArgs {
    /// Export the results, for example to report.html.
    ///
    /// A file name alone selects the exporter by its extension. Otherwise, NAME is a built-in exporter (json, html,
    /// markdown, csv, junit, kperf-json, kube-burner-json, perf-data, perfscale-audit, pushgateway) or the path of an
    /// exporter component. DEST is a file, a directory (ending in /), an http(s) URL, or - for stdout (the default). In
    /// a pod, configmap://NAME/KEY.gz stores the output in an existing ConfigMap. Repeatable.
    #[arg(short, long = "output", value_name = "NAME[=DEST]", value_parser = add_exporter_for_extension)]
    pub outputs: Vec<String>,
    /// Configure an exporter, for example kperf-json.format=flat. Repeatable.
    #[arg(
        long = "output-set",
        value_name = "NAME.KEY=VALUE",
        hide_short_help = true
    )]
    pub output_sets: Vec<String>,
    /// Record every request of a load, and every object that a benchmark measures.
    ///
    /// The exporters receive the requests; memory use grows with their number. The objects are streamed to
    /// NAME.objects.jsonl, next to the first output file or else in the current directory.
    #[arg(long, hide_short_help = true)]
    pub raw_data: bool,
}

impl OutputArgs {
    pub fn to_selection(&self) -> OutputSelection {
        OutputSelection {
            runs: Vec::new(),
            outputs: self.outputs.clone(),
            settings: self.output_sets.clone(),
        }
    }
}

/// Rewrites `report.html` as `html=report.html`, and leaves any other output unchanged.
fn add_exporter_for_extension(text: &str) -> Result<String, Infallible> {
    let extension = Path::new(text).extension().unwrap_or_default();
    let exporter = shorthands::EXPORTER_BY_EXTENSION
        .iter()
        .find(|(known, _)| extension.eq_ignore_ascii_case(known));
    Ok(match exporter {
        Some((_, exporter))
            if !text.contains('=') && !text.contains("://") && !is_wasm_file(text) =>
        {
            format!("{exporter}={text}")
        }
        _ => text.to_owned(),
    })
}

/// An exporter's file may have any extension, and must not be overwritten.
fn is_wasm_file(path: &str) -> bool {
    let mut magic = [0; 4];
    Path::new(path).is_file()
        && File::open(path)
            .and_then(|mut file| file.read_exact(&mut magic))
            .is_ok()
        && magic == *b"\0asm"
}

/// Loads the exporters and validates their configurations and destinations.
pub fn prepare(args: &OutputArgs, plugins: &mut Plugins) -> Result<Vec<ExportTarget>, ExitError> {
    let outputs = args.to_selection().prepare(plugins)?;
    reject_ignored_settings(args, &outputs)?;
    Ok(outputs)
}

/// Rejects a value of `--output-set` that would have no effect, for a command that has no `--lenient`.
pub fn reject_ignored_settings(
    args: &OutputArgs,
    outputs: &[ExportTarget],
) -> Result<(), ExitError> {
    if args.output_sets.is_empty() {
        return Ok(());
    }
    let mut ignored = args.to_selection().replaced_settings();
    ignored.extend(ignored_settings(outputs)?);
    match ignored.first() {
        Some(setting) => bail_usage!("{setting}; remove the --output-set that has no effect"),
        None => Ok(()),
    }
}
