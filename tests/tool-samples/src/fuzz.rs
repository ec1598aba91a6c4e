//! Assertions that run a parser over many mutated samples.

use std::collections::BTreeMap;

use net_tool::{Exit, Metric, Output, Tool};

use crate::mutate::{
    Random, duplicate_lines, flip_bits, interleave, replace_number, splice, truncate,
};
use crate::{Expected, Sample, samples};

/// Unrelated lines that another stream could interleave with a tool's output.
const NOISE: [&str; 6] = [
    "warning: this system does not seem to support IPv6 - trying IPv4\n",
    "{\"ts\":1795306588.829630,\"level\":\"info\",\"r\":1,\"msg\":\"Starting\"}\n",
    "\n",
    "}\n",
    "\u{1b}[31mkernel: oom\u{1b}[0m\n",
    "W1122 00:16:28.829630 worker.go:17] slow\n",
];

/// Runs a parser on at least `min_inputs` mutated outputs and asserts that:
///
/// - the parser returns, and every metric is finite, non-negative and has the correct unit;
/// - truncated or interleaved output yields an error, or only metrics that the intact output also yields;
/// - a truncated JSON object always yields an error.
pub fn assert_handles_mutations<T: Tool>(min_inputs: usize) {
    let all_samples = samples();
    let (own, others): (Vec<_>, Vec<_>) = all_samples
        .into_iter()
        .filter(|sample| !sample.output.stdout.is_empty() || !sample.output.stderr.is_empty())
        .partition(|sample| sample.benchmark == T::NAME);
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();

    // Truncate every sample at evenly spaced lengths and at every line end.
    let truncations_per_sample = min_inputs / 4 / own.len().max(1) + 1;
    for sample in &own {
        let text = &sample.output.stdout;
        let stride = text.len() / truncations_per_sample + 1;
        let line_ends = text.match_indices('\n').map(|(index, _)| index + 1);
        for length in (0..text.len()).step_by(stride).chain(line_ends) {
            check_truncated::<T>(sample, length);
            *counts.entry("truncated").or_default() += 1;
        }
    }

    let mut random = Random::new(0x6b70_6572);
    let mut checked = counts.values().sum::<usize>();
    while checked < min_inputs {
        let sample = random.pick(&own);
        let text = &sample.output.stdout;
        let other = if random.below(4) == 0 { &others } else { &own };
        let other = &random.pick(other).output;
        let (kind, stdout) = match random.below(6) {
            0 => ("spliced", splice(&mut random, text, &other.stdout)),
            1 | 2 => ("bits flipped", flip_bits(&mut random, text)),
            3 => ("lines duplicated", duplicate_lines(&mut random, text)),
            4 => ("number replaced", replace_number(&mut random, text)),
            _ => {
                let stdout = interleave(&mut random, text, &NOISE);
                check_consistent_with_original::<T>(sample, &stdout, "interleaved");
                ("interleaved", stdout)
            }
        };
        let stderr = match random.below(4) {
            0 => String::new(),
            1 => flip_bits(&mut random, &sample.output.stderr),
            2 => splice(&mut random, &sample.output.stderr, &other.stderr),
            _ => sample.output.stderr.clone(),
        };
        let exit = match random.below(4) {
            0 => Exit::Code(0),
            1 => Exit::Unknown,
            2 => sample.output.exit.clone(),
            _ => Exit::Code(1),
        };
        let args = match random.below(3) {
            0 => Vec::new(),
            1 => other.args.clone(),
            _ => sample.output.args.clone(),
        };
        let output = Output {
            stdout,
            stderr,
            exit,
            args,
            clipped: false,
        };
        check_invariants::<T>(&output, &sample.case);
        *counts.entry(kind).or_default() += 1;
        checked += 1;
    }
    println!("{}: {checked} mutated outputs {counts:?}", T::NAME);
}

/// Asserts that a parser rejects large, highly repetitive outputs. A parser with quadratic running time would make this
/// test hang.
pub fn assert_rejects_large_repetitive_input<T: Tool>() {
    let own = samples()
        .into_iter()
        .filter(|sample| sample.benchmark == T::NAME);
    let mut patterns: Vec<String> = [
        "{\n",
        "{\"a\":\n",
        "{\"event\":\"end\",\"data\":{}}\n",
        "}\n",
        "\n",
        "1 ",
        "1 2 3 4 5 6\n",
        "A=1\n",
        ",",
        "Throughput\n",
        "Throughput ",
        "tcp_bw:\n",
        "    a =  1\n",
        "# target 1% 1\n",
        "Code 200 : 1 (1 %)\n",
        "\u{e9}",
        "- - - -\n",
        "[  5]   0.00-2.00   sec  3.32 GBytes  14.2 Gbits/sec                  receiver\n",
    ]
    .map(str::to_owned)
    .to_vec();
    for sample in own {
        let lines = sample.output.lines().map(|line| format!("{line}\n"));
        patterns.extend(lines.take(3));
        patterns.push(sample.output.stdout);
    }
    patterns.sort_unstable();
    patterns.dedup();
    let mut checked = 0;
    for pattern in patterns.iter().filter(|pattern| !pattern.is_empty()) {
        for prefix in [
            "",
            "MIGRATED TCP STREAM TEST from a\n",
            "Connecting to host a\n",
        ] {
            let output = Output {
                stdout: format!("{prefix}{}", pattern.repeat(200_000 / pattern.len())),
                ..Output::default()
            };
            let result = T::parse(&output);
            assert!(
                result.is_err(),
                "repeating {pattern} should fail, but parsed to {result:?}"
            );
            checked += 1;
        }
    }
    println!("{}: {checked} outputs of 200 kB rejected", T::NAME);
}

/// Checks the invariants that hold for any output.
fn check_invariants<T: Tool>(output: &Output, case: &str) {
    match T::parse(output) {
        Ok(metrics) => {
            assert!(
                !metrics.is_empty(),
                "{case}: success without metrics\n{output:#?}"
            );
            for metric in &metrics {
                let is_valid = metric.value.is_finite()
                    && metric.value.is_sign_positive()
                    && metric.unit == Metric::unit_for_name(&metric.name);
                assert!(is_valid, "{case}: {metric:?}\n{output:#?}");
            }
        }
        Err(error) => assert!(!error.message.is_empty(), "{case}: {error:?}\n{output:#?}"),
    }
}

fn check_truncated<T: Tool>(sample: &Sample, length: usize) {
    let intact = &sample.output.stdout;
    let stdout = truncate(intact, length);
    if stdout.trim_end() != intact.trim_end() && is_single_json_object(intact) {
        let output = Output {
            stdout: stdout.clone(),
            ..sample.output.clone()
        };
        let result = T::parse(&output);
        assert!(
            result.is_err(),
            "{} truncated at {length}: {result:?}",
            sample.case
        );
    }
    check_consistent_with_original::<T>(sample, &stdout, "truncated");
}

fn is_single_json_object(text: &str) -> bool {
    text.starts_with('{') && text.ends_with("}\n") && !text.contains("\n{")
}

/// Checks that mutated output yields an error, or only metrics that the intact output also yields. The check is
/// repeated without stderr and with an unknown exit status.
fn check_consistent_with_original<T: Tool>(sample: &Sample, stdout: &str, kind: &str) {
    for (exit, stderr) in [
        (sample.output.exit.clone(), sample.output.stderr.clone()),
        (Exit::Unknown, String::new()),
    ] {
        let output = Output {
            stdout: stdout.to_owned(),
            stderr,
            exit,
            ..sample.output.clone()
        };
        let Ok(actual) = T::parse(&output) else {
            continue;
        };
        check_invariants::<T>(&output, &sample.case);
        let Expected::Metrics { metrics } = &sample.expected else {
            // A failed run may parse as a success only if its stderr was removed.
            let stderr_removed = !sample.output.stderr.is_empty() && output.stderr.is_empty();
            assert!(
                stderr_removed,
                "{} {kind}: expected an error, found {actual:?}",
                sample.case
            );
            continue;
        };
        for metric in actual {
            let is_expected = metrics.iter().any(|expected| {
                metric.name == expected.name
                    && (metric.value - expected.value).abs() <= expected.value.abs() * 1e-12
            });
            assert!(
                is_expected,
                "{} {kind}: {metric:?} is not in the original output\n{stdout}",
                sample.case
            );
        }
    }
}
