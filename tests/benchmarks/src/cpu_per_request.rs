//! CPU time, instructions and system calls per request, compared with h2load, oha and the engine's reference clients.

use std::path::Path;

use anyhow::ensure;

use crate::{
    event_counter::EventCounter,
    nginx_server::Server,
    process_measurement::{Spread, Usage, is_on_path, median, run, run_interleaved, to_strings},
};

pub(crate) struct Case {
    pub(crate) name: &'static str,
    object: &'static str,
    streams: u64,
    pub(crate) requests: u64,
}

const CONNECTIONS: u64 = 10;
/// Events are counted in two runs, which are shorter than a timed run by these factors.
const COUNTED_RUN_DIVISORS: [u64; 2] = [20, 4];

pub(crate) fn cases(requests: u64) -> [Case; 3] {
    let case = |name, object, streams, requests| Case {
        name,
        object,
        streams,
        requests,
    };
    [
        case("small, 10 x 10", "small", 10, requests),
        case("small, 10 x 1", "small", 1, requests),
        case("64 KiB, 10 x 10", "large", 10, requests / 5),
    ]
}

impl Case {
    pub(crate) fn command(&self, kperf: &Path, server: &Server) -> Vec<String> {
        let total = format!("--total={}", self.requests);
        let conns = format!("--conns={CONNECTIONS}");
        let clients = format!("--client={}", CONNECTIONS * self.streams);
        server.kperf_command(
            kperf,
            self.object,
            &[&total, &conns, &clients, "--shards=1"],
        )
    }
}

pub(crate) fn cost(
    builds: &[(&str, &Path)],
    reference_clients: &[(&str, &Path)],
    counters: &[EventCounter],
    server: &Server,
    requests: u64,
    rounds: usize,
) -> anyhow::Result<()> {
    ensure!(
        is_on_path("h2load"),
        "h2load is not installed; install the package nghttp2-client"
    );
    // Warm up: the first run of each build compiles the plugin.
    for (_, kperf) in builds {
        run(&server.kperf_command(kperf, "small", &["--total=1"]))?;
    }
    println!(
        "nginx on core 0, clients interleaved on core 1, {rounds} rounds, median CPU time (user + system)"
    );
    let commands = |case: &Case| {
        let url = server.object_url(case.object);
        let [n, c, m] = [case.requests, CONNECTIONS, case.streams].map(|number| number.to_string());
        let h2load = to_strings(&["h2load", "-n", &n, "-c", &c, "-m", &m, &url]);
        let mut clients = vec![("h2load", h2load)];
        if is_on_path("oha") {
            let mut oha = to_strings(&["oha", "-n", &n, "-c", &c, "-p", &m, &url]);
            oha.extend(to_strings(&["--http2", "--insecure", "--no-tui"]));
            clients.push(("oha", oha));
        }
        for &(name, program) in reference_clients {
            let [program, ca_file] =
                [program, &server.certificate_path()].map(|path| path.display().to_string());
            // The plugin `quorum_get` sends the same query.
            let url = format!("{url}?timeout=1m0s");
            clients.push((name, to_strings(&[&program, &url, &ca_file, &n, &c, &m])));
        }
        for (name, kperf) in builds {
            clients.push((name, case.command(kperf, server)));
        }
        clients
    };
    for case in cases(requests) {
        let runs = run_interleaved(&commands(&case), rounds)?;
        let [short, long] = COUNTED_RUN_DIVISORS.map(|divisor| Case {
            // Every stream sends at least one request.
            requests: CONNECTIONS * case.streams + case.requests / divisor,
            ..case
        });
        let counted_requests = (long.requests - short.requests) as f64;
        let mut rows = Vec::new();
        let pairs = commands(&short).into_iter().zip(commands(&long));
        for (((name, short), (_, long)), runs) in pairs.zip(runs) {
            let counts = counters
                .iter()
                .map(|counter| Ok(counter.difference(&short, &long)? / counted_requests))
                .collect::<anyhow::Result<_>>()?;
            rows.push(Row { name, runs, counts });
        }
        print_table(&case, counters, &rows);
    }
    Ok(())
}

struct Row<'a> {
    name: &'a str,
    runs: Vec<Usage>,
    /// The events per request, for each counter.
    counts: Vec<f64>,
}

/// Prints each client's cost per request, and the ratio of its CPU time to the first client's.
fn print_table(case: &Case, counters: &[EventCounter], rows: &[Row<'_>]) {
    print!(
        "{:<24} {:>26} {:>8} {:>8} {:>12}",
        case.name, "us/request (min-max)", "user", "ratio", "requests/s"
    );
    for counter in counters {
        print!(" {:>13}", counter.name());
    }
    println!();
    let scale = 1e6 / case.requests as f64;
    let mut baseline = None;
    for Row { name, runs, counts } in rows {
        let per_request =
            |seconds: fn(&Usage) -> f64| runs.iter().map(|usage| seconds(usage) * scale).collect();
        let cpu = median(per_request(Usage::cpu_seconds));
        print!(
            "  {name:<22} {:>26} {:>8.2} {:>8.3} {:>12.0}",
            Spread::from_values(per_request(Usage::cpu_seconds)).to_string(),
            median(per_request(|usage| usage.user.as_secs_f64())),
            cpu / *baseline.get_or_insert(cpu),
            1e6 / median(per_request(|usage| usage.wall.as_secs_f64())),
        );
        for (counter, count) in counters.iter().zip(counts) {
            print!(" {:>13}", counter.format(*count));
        }
        println!();
    }
}
