//! Benchmarks the time and memory needed to merge the reports of 10 000 runners.
//!
//! Generates 10 000 distinct reports (10 000 requests each, of three request types) and writes them to files in the
//! format that runners use (compact JSON, gzip). Then merges the first 100 and all reports, on one thread and on two.
//! Each merge runs in a separate process, so that peak memory can be compared. The files are read from the page cache.
//!
//! Run with `cargo bench -p kperf-results`; `-- --reports N --requests N --plain --derived` change the input.
#![allow(
    clippy::unwrap_used,
    clippy::print_stdout,
    missing_docs,
    reason = "a benchmark that prints its results"
)]

#[path = "../tests/support/mod.rs"]
mod support;

use std::{
    fs,
    io::{Read as _, Write as _},
    path::{Path, PathBuf},
    process::Command,
    time::Instant,
};

use flate2::{Compression, write::GzEncoder};
use kperf_results::merge::{Options, merge_all};
use nix::sys::resource::{UsageWho, getrusage};
use support::{Random, Run, document, exchanges};

struct BenchArgs {
    reports: usize,
    requests: usize,
    plain: bool,
    derived: bool,
}

fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    if let [flag, dir, reports, threads] = arguments.as_slice()
        && flag == "--child"
    {
        merge(
            Path::new(dir),
            reports.parse().unwrap(),
            threads.parse().unwrap(),
        );
        return;
    }
    let value = |name: &str| {
        let index = arguments.iter().position(|argument| argument == name)?;
        arguments.get(index + 1)?.parse().ok()
    };
    let args = BenchArgs {
        reports: value("--reports").unwrap_or(10_000),
        requests: value("--requests").unwrap_or(10_000),
        plain: arguments.iter().any(|argument| argument == "--plain"),
        derived: arguments.iter().any(|argument| argument == "--derived"),
    };
    let dir = std::env::temp_dir().join(format!("kperf-results-bench-{}", std::process::id()));
    fs::create_dir_all(&dir).unwrap();
    let (json, stored) = write_reports(&dir, &args);
    println!(
        "{} reports of {} requests: {:.1} KiB of JSON each, {:.1} KiB as stored",
        args.reports,
        args.requests,
        json / 1024.0,
        stored / 1024.0
    );
    println!(
        "{:>8} {:>8} {:>9} {:>9} {:>14} {:>10}",
        "reports", "threads", "seconds", "CPU s", "CPU us/report", "peak MiB"
    );
    let small_count = args.reports.min(100);
    for (reports, threads) in [
        (small_count, 1),
        (args.reports, 1),
        (small_count, 2),
        (args.reports, 2),
    ] {
        // Take the best of three, because other work on the machine only makes it slower.
        let best = (0..3)
            .map(|_| {
                let output = Command::new(std::env::current_exe().unwrap())
                    .args([
                        "--child",
                        dir.to_str().unwrap(),
                        &reports.to_string(),
                        &threads.to_string(),
                    ])
                    .output()
                    .unwrap();
                let text = String::from_utf8(output.stdout).unwrap();
                let numbers = text.split_whitespace().map(|field| field.parse().unwrap());
                let [seconds, cpu, peak] = numbers.collect::<Vec<f64>>()[..] else {
                    unreachable!("the child process prints three numbers");
                };
                (seconds, cpu, peak)
            })
            .min_by(|a, b| a.0.total_cmp(&b.0))
            .unwrap();
        println!(
            "{reports:>8} {threads:>8} {:>9.3} {:>9.3} {:>14.1} {:>10.1}",
            best.0,
            best.1,
            best.1 / reports as f64 * 1e6,
            best.2
        );
    }
    fs::remove_dir_all(&dir).unwrap();
}

/// Writes the reports. Returns their mean size as JSON, and as stored.
fn write_reports(dir: &Path, args: &BenchArgs) -> (f64, f64) {
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let indices: Vec<usize> = (0..args.reports).collect();
    let sums: Vec<(usize, usize)> = std::thread::scope(|scope| {
        let workers: Vec<_> = indices
            .chunks(args.reports.div_ceil(threads))
            .map(|chunk| {
                scope.spawn(|| {
                    let sizes = chunk.iter().map(|index| write_report(dir, *index, args));
                    sizes.fold((0, 0), |sum, size| (sum.0 + size.0, sum.1 + size.1))
                })
            })
            .collect();
        workers
            .into_iter()
            .map(|worker| worker.join().unwrap())
            .collect()
    });
    let (json, stored) = sums
        .iter()
        .fold((0, 0), |sum, size| (sum.0 + size.0, sum.1 + size.1));
    (
        json as f64 / args.reports as f64,
        stored as f64 / args.reports as f64,
    )
}

fn write_report(dir: &Path, index: usize, args: &BenchArgs) -> (usize, usize) {
    let mut random = Random::new(index as u64 + 1);
    let exchanges = exchanges(&mut random, args.requests);
    let id = format!("r{index:x}-{:06x}", random.below(1 << 24));
    let text = serde_json::to_vec(&document(&Run {
        id: &id,
        start_unix_us: 1_795_000_000_000_000 + random.below(20_000),
        length_ns: 60_000_000_000 + random.below(10_000_000),
        exchanges: &exchanges,
        derived: args.derived,
    }))
    .unwrap();
    let stored = if args.plain {
        text.clone()
    } else {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
        encoder.write_all(&text).unwrap();
        encoder.finish().unwrap()
    };
    fs::write(path(dir, index), &stored).unwrap();
    (text.len(), stored.len())
}

fn path(dir: &Path, index: usize) -> PathBuf {
    dir.join(format!("runner-{index}.json"))
}

/// Merges reports, and prints the time in seconds, the CPU time in seconds, and the peak memory of this process in MiB.
fn merge(dir: &Path, reports: usize, threads: usize) {
    let indices: Vec<usize> = (0..reports).collect();
    let start = Instant::now();
    let outcome = merge_all(
        Options::default(),
        &indices,
        threads,
        |index| format!("runner-{index}"),
        |index, buffer| {
            fs::File::open(path(dir, *index))?
                .read_to_end(buffer)
                .map(drop)
        },
    );
    let seconds = start.elapsed().as_secs_f64();
    assert!(
        outcome.rejected.is_empty(),
        "{:?}",
        outcome.rejected.first()
    );
    let merged = outcome.merged.unwrap();
    assert_eq!(merged.runners.len(), reports);
    assert_eq!(
        merged.report.overall.sent,
        merged.runners.iter().map(|line| line.sent).sum::<u64>()
    );
    let usage = getrusage(UsageWho::RUSAGE_SELF).unwrap();
    let cpu = usage.user_time() + usage.system_time();
    let cpu = cpu.tv_sec() as f64 + cpu.tv_usec() as f64 / 1e6;
    println!("{seconds} {cpu} {}", usage.max_rss() as f64 / 1024.0);
}
