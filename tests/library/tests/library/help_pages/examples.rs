//! The examples in the help pages. Each page's examples form a shell script that needs only an installed binary,
//! and starts in an empty directory.

use clap::{Command, Parser as _, error::ErrorKind};
use kperf_host::cli::{self, Cli, help::PREFORMATTED_WIDTH, rewrite_args::normalise_args};
use kperf_tests::{Kperf, kperf};

use super::{commands_and_scenarios, help, scenario};

/// Flags and shell operators that are followed by a file that the command writes.
const WRITERS: [&str; 8] = [
    ">",
    "2>",
    "--audit-log",
    "-o",
    "--output",
    "--result",
    "--results",
    "--results-dir",
];

const FILE_SUFFIXES: [&str; 9] = [
    ".c", ".json", ".yaml", ".yml", ".wasm", ".log", ".txt", ".gz", "/",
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

/// Runs the commands of a script that write its input files, and validates the files that `printf` writes.
fn write_input_files(kperf: &Kperf, script: &[Vec<String>]) {
    for words in script {
        let words = Vec::from_iter(words.iter().map(String::as_str));
        match words.as_slice() {
            ["kperf-host", "new", ..] | ["kperf-host", "plugin", "new", ..] => {
                let _ = kperf.run(&words[1..]).assert_exit_code(0);
            }
            ["printf", "%s\\n", lines @ .., ">", file] => {
                kperf.write(file, &lines.join("\n"));
                // A manifest is no test file.
                if !lines.contains(&"kind: Pod") {
                    let _ = kperf.run(&["validate", file]).assert_exit_code(0);
                }
            }
            _ => {}
        }
    }
}

/// Returns the files that a script reads, but that none of its commands writes.
fn missing_files(script: &[Vec<String>]) -> Vec<&str> {
    let kperf = kperf!();
    write_input_files(&kperf, script);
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
            // A directory exists if a file was written to it.
            let is_written = written.iter().any(|file| file.starts_with(path));
            if is_file && !is_written && !kperf.path(path).exists() {
                missing.push(path);
            }
        }
    }
    missing
}

#[test]
fn examples_parse_and_need_only_the_binary() {
    let kperf = kperf!();
    let (mut count, mut problems) = (0, Vec::new());
    for (path, command) in commands_and_scenarios(&kperf) {
        let mut report = |problem: String| problems.push(format!("{}: {problem}", path.join(" ")));
        if help(&kperf, &path, "--help").contains("examples/") {
            report("refers to the repository's examples".to_owned());
        }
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

#[test]
fn top_level_example_writes_a_load_test() {
    let page = help(&kperf!(), &[], "-h");
    assert!(page.contains("kperf-host new load\n"), "{page}");
}
