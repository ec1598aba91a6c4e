use clap::Parser as _;
use kperf_process::exit_code::Exit;

use super::*;
use crate::cli::{self, Cli};

fn parse(argv: &[&str]) -> BenchArgs {
    let argv = ["kperf-host", "bench"].iter().chain(argv);
    match Cli::try_parse_from(argv).unwrap().command {
        cli::Command::Bench(args) => args,
        other => panic!("{other:?}"),
    }
}

#[test]
fn accepts_flags_before_and_after_scenario_name() {
    let args = parse(&[
        "--cleanup-timeout",
        "9s",
        "--eks",
        "--label",
        "a=b",
        "--label=c=d",
        "node10_job1_pod100",
        "--sim",
        "--total",
        "5",
        "--result",
        "r.json",
    ]);
    assert_eq!(args.scenario.unwrap(), "node10_job1_pod100");
    let (before, after) = args.flags.split_at(4);
    let mut before = before.to_vec();
    before.sort();
    assert_eq!(
        before,
        [
            "--cleanup-timeout=9s",
            "--eks",
            "--label=a=b",
            "--label=c=d"
        ]
    );
    assert_eq!(after, ["--sim", "--total", "5", "--result", "r.json"]);
}

#[test]
fn missing_scenario_name_gives_general_help_or_usage_error() {
    assert_eq!(parse(&["x", "--help"]).flags, ["--help"]);
    let loader = PluginLoader::default();
    let general = Cli::with_help(&loader)
        .try_get_matches_from(["kperf-host", "bench", "--help"])
        .unwrap_err();
    assert_eq!(general.kind(), ErrorKind::DisplayHelp);
    assert!(general.to_string().contains("read_update"), "{general}");
    assert_eq!(parse(&[]).scenario, None);
    let missing_name = BenchArgs::missing_scenario_error(&loader);
    assert!(
        missing_name.to_string().contains("read_update"),
        "{missing_name}"
    );
    assert_eq!(missing_name.exit_code(), i32::from(Exit::Usage as u8));
    let misplaced_flag =
        Cli::try_parse_from(["kperf-host", "bench", "--total", "5", "x"]).unwrap_err();
    assert!(
        misplaced_flag.to_string().contains("after it"),
        "{misplaced_flag}"
    );
}
