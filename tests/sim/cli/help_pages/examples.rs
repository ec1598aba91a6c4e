//! The examples in the help pages. Each page's examples form a shell script that runs in the repository's root.

use std::path::Path;

use clap::{Command, Parser as _, error::ErrorKind};
use kperf_host::cli::{self, Cli, help::PREFORMATTED_WIDTH, rewrite_args::normalise_args};
use kperf_tests::{Kperf, kperf};

use super::{commands_and_scenarios, scenario};

/// Flags and shell operators that are followed by a file that the command writes.
const WRITERS: [&str; 7] = [
    ">",
    "2>",
    "-o",
    "--output",
    "--result",
    "--results",
    "--results-dir",
];

const FILE_SUFFIXES: [&str; 8] = [
    ".json", ".yaml", ".yml", ".wasm", ".log", ".txt", ".gz", "/",
];

/// Returns the lines under the heading `Examples:`.
fn example_lines(command: &Command) -> Vec<String> {
    let text = command.get_after_long_help().cloned().unwrap_or_default();
    text.to_string()
        .lines()
        .skip_while(|line| *line != "Examples:")
        .skip(1)
        .take_while(|line| line.is_empty() || line.starts_with("  "))
        .map(str::to_owned)
        .collect()
}

/// Splits a script into commands, and each command into words. Comments are dropped.
fn split_script(lines: &[String]) -> Vec<Vec<String>> {
    let script = lines.join("\n").replace("\\\n", " ");
    script
        .lines()
        .map(|line| shlex::split(line).unwrap_or_else(|| panic!("invalid quoting: {line}")))
        .collect()
}

fn parse(kperf: &Kperf, words: &[String]) -> Result<(), clap::Error> {
    let arguments = words
        .iter()
        .take_while(|word| !["|", ">", "<", "&"].contains(&word.as_str()));
    let cli = Cli::try_parse_from(normalise_args(arguments.map(Into::into)))?;
    if let (cli::Command::Bench(_), [_, _, name, ..]) = (cli.command, words) {
        // The name takes the place of the program name.
        scenario(kperf, name).try_get_matches_from(words.iter().skip(2))?;
    }
    Ok(())
}

/// Returns the files that a script reads, but that are neither in `examples/` nor written by an earlier command.
fn missing_files(script: &[Vec<String>]) -> Vec<&str> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let (mut written, mut missing) = (Vec::new(), Vec::new());
    for words in script {
        let is_sim = words.get(1).is_some_and(|command| command == "sim");
        for (previous, word) in words.iter().zip(words.iter().skip(1)) {
            let path = word.rsplit('=').next().unwrap();
            // A glob stands for its directory.
            let path = path.split('*').next().unwrap();
            if WRITERS.contains(&previous.as_str()) || (is_sim && previous == "--kubeconfig") {
                written.push(path);
                continue;
            }
            let is_file = FILE_SUFFIXES.iter().any(|suffix| path.ends_with(suffix));
            let is_example = path.starts_with("examples/") && root.join(path).exists();
            // A directory exists if a file was written to it.
            let is_written = written.iter().any(|file| file.starts_with(path));
            if is_file && !is_example && !is_written {
                missing.push(path);
            }
        }
    }
    missing
}

#[test]
fn examples_parse_and_name_only_existing_files() {
    let kperf = kperf!();
    let (mut count, mut problems) = (0, Vec::new());
    for (path, command) in commands_and_scenarios(&kperf) {
        let mut report = |problem: String| problems.push(format!("{}: {problem}", path.join(" ")));
        let lines = example_lines(&command);
        for line in &lines {
            if line.chars().count() > PREFORMATTED_WIDTH {
                report(format!("too wide: {line}"));
            }
        }
        let script = split_script(&lines);
        for file in missing_files(&script) {
            report(format!("nothing creates {file}"));
        }
        for words in &script {
            if words.first().is_none_or(|program| program != "kperf-host") {
                continue;
            }
            count += 1;
            if let Err(error) = parse(&kperf, words)
                && error.kind() != ErrorKind::DisplayHelp
            {
                report(format!("{}\n{error}", words.join(" ")));
            }
        }
    }
    assert!(problems.is_empty(), "{}", problems.join("\n"));
    assert!(count > 100, "{count} examples");
}
