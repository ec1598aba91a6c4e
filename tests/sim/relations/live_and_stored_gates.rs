//! Live and stored, for gates: an experiment, `report --by` of its results and `compare` of the same reports agree.

use kperf_tests::{
    Kperf, kperf,
    report_assertions::{experiment_table, metric},
};
use serde_json::{Value, json};

use super::{Violations, check_rows, execution::items, stored_reports};

const PERCENTILES: [&str; 2] = ["p50", "p99"];
/// No flag sets a significance level, but the two levels are equal for these numbers of rows and columns. For each
/// side of a test, the rows of `compare` share 0.2%, and the columns of a table after the first share 0.75%.
const COMPARED_ROWS: usize = 4;
const TABLE_COLUMNS: usize = 16;

/// The test of one metric.
#[derive(Debug, PartialEq)]
struct Test {
    change: Option<i64>,
    interval: [Option<i64>; 2],
    fails: bool,
}

/// Ignores rounding errors.
fn millionths(value: Option<f64>) -> Option<i64> {
    value.map(|value| (value * 1e6).round() as i64)
}

impl Test {
    fn from_table(report: &Value, percentile: &str) -> Self {
        let cells = &report["experiment"]["rows"][1]["cells"];
        let change = &cells[format!("response {percentile}")]["change"];
        Self {
            change: millionths(change["relative"].as_f64()),
            interval: ["low", "high"].map(|end| millionths(change["interval"][end].as_f64())),
            fails: change["exceeds_tolerance"] == true,
        }
    }

    fn from_comparison(report: &Value, load: &str, percentile: &str) -> Self {
        let labels = [("number", load), ("measure", percentile)];
        let value = |name| millionths(metric(report, name, &labels));
        Self {
            change: value("change"),
            interval: ["change_low", "change_high"].map(value),
            fails: has_verdict(report, load, percentile, "worse"),
        }
    }
}

fn has_verdict(comparison: &Value, load: &str, percentile: &str, verdict: &str) -> bool {
    let labels = [
        ("number", load),
        ("measure", percentile),
        ("verdict", verdict),
    ];
    metric(comparison, "change", &labels).is_some()
}

/// Returns the exit code and the JSON output.
fn run(kperf: &Kperf, arguments: &[&str], violations: &mut Violations) -> (Option<i32>, Value) {
    let (command, arguments) = arguments.split_at(1);
    let output = kperf.run(
        &[
            command,
            &["--tolerance=10%", "--output=json=out.json"],
            arguments,
        ]
        .concat(),
    );
    violations.record(&output);
    (output.code, kperf.json("out.json"))
}

#[test]
fn stored_runs_have_the_gate_of_their_experiment() {
    check_rows(&["6ms", "100ms"], &["100ms"], |latency, violations| {
        let kperf = kperf!();
        let gate = ["--baseline=sim-faults=latency=5ms", "--column=response p50"];
        let experiment = format!(
            "run --plugin=stale_get --sim=nodes=2,pods=0 --set=name=node-1 --total=10 --client=10 --server-metrics=off \
             --vary=sim-faults=latency=5ms,latency={latency} --repeat=3 --results-dir=results"
        );
        let experiment = Vec::from_iter(experiment.split(' ').chain(gate));
        let (code, live) = run(&kperf, &experiment, violations);
        for command in ["report results", "report results --by=sim-faults"] {
            let arguments = Vec::from_iter(command.split(' ').chain(gate));
            let (stored_code, stored) = run(&kperf, &arguments, violations);
            violations.require_eq(&format!("exit code of `{command}`"), stored_code, code);
            let cells = |report| {
                Vec::from_iter(
                    items(&experiment_table(report)["rows"]).map(|row| row["cells"].clone()),
                )
            };
            violations.require_eq(
                &format!("cells of `{command}`"),
                cells(&stored),
                cells(&live),
            );
            violations.require_eq(
                &format!("result of `{command}`"),
                &stored["answer"],
                &live["answer"],
            );
        }

        let [before, after] = [0, 1].map(|row| {
            let runs = items(&live["experiment"]["rows"][row]["runs"]);
            Vec::from_iter(runs.map(|run| format!("results/{}", run["report"].as_str().unwrap())))
        });
        let load = kperf.json(&before[0])["phases"][0]["name"].clone();
        let arguments = [
            vec!["compare".to_owned()],
            before,
            vec!["--".to_owned()],
            after,
        ]
        .concat();
        let arguments = Vec::from_iter(arguments.iter().map(String::as_str));
        let (_, comparison) = run(&kperf, &arguments, violations);
        let compared = Test::from_comparison(&comparison, load.as_str().unwrap(), "p50");
        let tabulated = Test::from_table(&live, "p50");
        // `compare` has the stricter level.
        violations.require(
            tabulated.fails || !compared.fails,
            format_args!("only `compare` fails: {compared:?}, {tabulated:?}"),
        );
    });
}

/// Leaves four metrics for `compare`, and adds constant metrics that only a table reads.
fn equalise_levels(report: &mut Value) {
    let memory =
        json!({"name": "server_memory", "value": 1e9, "unit": "bytes", "labels": {"when": "max"}});
    let constants = (0..TABLE_COLUMNS)
        .map(|index| json!({"name": format!("constant_{index}"), "value": 1, "unit": "count"}));
    report["metrics"] = constants.chain([memory]).collect();
    report["phases"][0]["series"]
        .as_array_mut()
        .unwrap()
        .truncate(1);
}

#[test]
fn table_and_comparison_agree_at_the_same_significance_level() {
    let mut rows = Vec::new();
    for slowdown in [0.5, 1.0, 1.15, 1.3, 3.0] {
        rows.extend([0.02, 0.1, 1.0].map(|noise| (slowdown, noise)));
    }
    check_rows(
        &rows,
        &[(1.3, 0.02), (1.3, 0.1)],
        |&(slowdown, noise), violations| {
            let kperf = kperf!();
            stored_reports::write_versions(&kperf, slowdown, noise, equalise_levels);
            let (_, comparison) = run(&kperf, &["compare", "a", "b"], violations);
            let deciding = items(&comparison["metrics"]).filter(|metric| {
                let labels = &metric["labels"];
                metric["name"] == "before"
                    && labels["informational"].is_null()
                    && labels["measure"] != "together"
            });
            violations.require_eq("rows of `compare`", deciding.count(), COMPARED_ROWS);

            let measured = ["response p50", "response p99", "errors ratio"].map(str::to_owned);
            let constants =
                (measured.len()..TABLE_COLUMNS).map(|index| format!("constant_{index}"));
            let columns = Vec::from_iter(
                constants
                    .chain(measured)
                    .map(|column| format!("--column={column}")),
            );
            let mut arguments = vec!["report", "a", "b", "--by=version", "--baseline=version=a"];
            arguments.extend(columns.iter().map(String::as_str));
            let (_, table) = run(&kperf, &arguments, violations);

            let report = kperf.json("a/0.json");
            let load = report["phases"][0]["name"].as_str().unwrap();
            for percentile in PERCENTILES {
                let tabulated = Test::from_table(&table, percentile);
                let mut compared = Test::from_comparison(&comparison, load, percentile);
                // An equivalent metric has the uncorrected interval.
                if has_verdict(&comparison, load, percentile, "same") {
                    compared.interval = tabulated.interval;
                }
                violations.require(tabulated.change.is_some(), "the table has no change");
                violations.require_eq(percentile, tabulated, compared);
            }
        },
    );
}

/// Adds requests that failed without a latency, until they are `ratio` of all requests.
fn add_errors(report: &mut Value, ratio: f64) {
    for pointer in ["/overall", "/phases/0/overall"] {
        let series = report.pointer_mut(pointer).unwrap();
        let succeeded = series["succeeded"].as_u64().unwrap();
        let failed = (succeeded as f64 * ratio / (1.0 - ratio)) as u64;
        (series["failed"], series["sent"]) = (json!(failed), json!(succeeded + failed));
    }
}

#[test]
fn table_and_comparison_agree_on_runs_with_errors() {
    let inconclusive = kperf_report::Outcome::Inconclusive.to_string();
    // The error ratios before and after, the slowdown, the tolerance for errors, and the outcome.
    let rows = [
        ([0.05, 0.05], 1.3, "0%", "missed"),
        ([0.05, 0.05], 1.0, "0%", "passed"),
        ([0.05, 0.0], 1.0, "0%", "passed"),
        ([0.0, 0.05], 1.0, "0%", "missed"),
        ([0.0, 0.05], 1.0, "10%", "passed"),
        ([0.0, 0.05], 1.3, "10%", "missed"),
        // The requests that failed before may have been the slow ones.
        ([0.3, 0.0], 1.3, "0%", &inconclusive),
    ];
    check_rows(
        &rows,
        &rows[..2],
        |&(errors, slowdown, tolerated, outcome), violations| {
            let kperf = kperf!();
            stored_reports::write_versions(&kperf, slowdown, 0.02, |report| {
                equalise_levels(report);
                let is_after = report["labels"]["version"] == "b";
                add_errors(report, errors[usize::from(is_after)]);
            });
            let tolerance = format!("--tolerance=failed {tolerated}");
            for command in [
                "compare a b",
                "report a b --by=version --baseline=version=a",
            ] {
                let arguments = Vec::from_iter(command.split(' ').chain([tolerance.as_str()]));
                let (_, report) = run(&kperf, &arguments, violations);
                violations.require_eq(command, report["answer"]["outcome"].as_str(), Some(outcome));
            }
        },
    );
}

#[test]
fn table_and_comparison_agree_on_expected_rejections() {
    let rows = [(0, 0), (50, 3)];
    check_rows(&rows, &rows, |&(percent, code), violations| {
        let kperf = kperf!();
        stored_reports::write_versions(&kperf, 1.0, 0.02, |report| {
            let percent = 10 + percent * u64::from(report["labels"]["version"] == "b");
            let series = &mut report["phases"][0]["overall"];
            series["counters"]["status_403"] =
                json!(series["sent"].as_u64().unwrap() * percent / 100);
        });
        for command in [
            "compare a b",
            "report a b --by=version --baseline=version=a",
        ] {
            let (actual, _) = run(&kperf, &Vec::from_iter(command.split(' ')), violations);
            violations.require_eq(command, actual, Some(code));
        }
    });
}

#[test]
fn junit_passes_only_the_columns_that_the_gate_has_decided() {
    let rows = [
        (0.01, "", "</testcase"),
        (1.0, "", "<failure"),
        (1.0, "--fail-on-inconclusive=false", "<skipped"),
    ];
    check_rows(&rows, &rows, |&(noise, flag, element), violations| {
        let kperf = kperf!();
        stored_reports::write_versions(&kperf, 1.0, noise, |_| {});
        let command = format!("report a b --by=version --baseline=version=a -o junit=j.xml {flag}");
        run(
            &kperf,
            &Vec::from_iter(command.split_whitespace()),
            violations,
        );
        let junit = std::fs::read_to_string(kperf.path("j.xml")).unwrap();
        let mut case = junit
            .lines()
            .skip_while(|line| !line.contains("[tolerance] response p50"));
        violations.require(
            case.nth(1).is_some_and(|line| line.contains(element)),
            &junit,
        );
    });
}
