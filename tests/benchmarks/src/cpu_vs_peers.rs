//! CPU time per request against a real API server, compared with kperf (Go) and k6.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};

use crate::process_measurement::{Spread, median};

mod api_server;
mod cases;
mod server_counters;
mod tool;

pub(crate) use api_server::ApiServer;
use api_server::Measurement;
pub(crate) use cases::CASES;
use cases::Case;
pub(crate) use tool::Tool;

/// The permitted deviation from the planned work. At a fixed rate, k6 drops iterations while all its clients are busy.
const WORK_TOLERANCE: f64 = 0.05;

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// The kperf binary. Install it with `go install github.com/Azure/kperf/cmd/kperf@v0.3.7`.
    #[arg(value_name = "KPERF")]
    go_kperf: Option<PathBuf>,
    /// The k6 binary.
    #[arg(long, value_name = "PROGRAM")]
    k6: Option<PathBuf>,
    /// Run only the cases whose name contains one of these texts: gets, closed, 500, lists, watches, workflows, creates.
    #[arg(long, value_delimiter = ',')]
    only: Vec<String>,
    #[arg(long, default_value_t = 3)]
    rounds: usize,
}

/// One tool's runs of a case and of its shortened form.
struct Round {
    short: Measurement,
    full: Measurement,
}

impl Round {
    fn measure(server: &ApiServer, tool: Tool<'_>, case: Case) -> anyhow::Result<Self> {
        Ok(Self {
            short: server.run(tool, case.shortened(), &[])?,
            full: server.run(tool, case, &[])?,
        })
    }

    /// Microseconds per request of the whole process.
    fn whole_cost(&self) -> f64 {
        1e6 * self.full.cpu_seconds / self.full.work.requests
    }

    /// Microseconds per request without start-up.
    fn marginal_cost(&self) -> f64 {
        let Self { short, full } = self;
        1e6 * (full.cpu_seconds - short.cpu_seconds) / (full.work.requests - short.work.requests)
    }
}

struct Row<'a> {
    name: &'a str,
    tool: Tool<'a>,
    rounds: Vec<Round>,
}

impl Row<'_> {
    fn values(&self, value: fn(&Round) -> f64) -> Vec<f64> {
        self.rounds.iter().map(value).collect()
    }
}

pub(crate) fn peers(builds: &[(&str, &Path)], arguments: &Arguments) -> anyhow::Result<()> {
    let Arguments {
        go_kperf,
        k6,
        only,
        rounds,
    } = arguments;
    let mut cases = CASES.to_vec();
    cases.retain(|case| only.is_empty() || only.iter().any(|text| case.name.contains(text)));
    ensure!(!cases.is_empty(), "no case matches --only");

    let mut tools = Vec::from_iter(go_kperf.as_deref().map(|path| ("kperf", Tool::Kperf(path))));
    tools.extend(k6.as_deref().map(|path| ("k6", Tool::K6(path))));
    tools.extend(
        builds
            .iter()
            .map(|&(name, path)| (name, Tool::KperfHost(path))),
    );
    for (name, tool) in &tools {
        println!(
            "{name}: {}",
            tool.version().as_deref().unwrap_or("unknown version")
        );
    }

    let server = ApiServer::start()?;
    println!(
        "kube-apiserver, clients interleaved on core 1, {rounds} rounds, median CPU time (user + system)"
    );
    let mut deviations = Vec::new();
    for case in cases {
        let rows = measure(&server, &tools, case, *rounds).context(case.name)?;
        print_table(case, &rows);
        deviations.extend(rows.iter().flat_map(|row| {
            row.values(|round| round.full.work.completeness)
                .into_iter()
                .filter(|fraction| (fraction - 1.0).abs() > WORK_TOLERANCE)
                .map(|fraction| format!("{}: {} did {:.0}%", case.name, row.name, 100.0 * fraction))
        }));
    }
    ensure!(
        deviations.is_empty(),
        "some runs did not do the planned work:\n{}",
        deviations.join("\n")
    );
    Ok(())
}

fn measure<'a>(
    server: &ApiServer,
    tools: &[(&'a str, Tool<'a>)],
    case: Case,
    rounds: usize,
) -> anyhow::Result<Vec<Row<'a>>> {
    let mut rows = Vec::new();
    for &(name, tool) in tools {
        if tool.supports(case.workload) {
            // Warm up the page cache and the plugin cache.
            server
                .run(tool, case.shortened(), &[])
                .context(name.to_owned())?;
            rows.push(Row {
                name,
                tool,
                rounds: Vec::new(),
            });
        }
    }
    for _ in 0..rounds {
        for row in &mut rows {
            let round = Round::measure(server, row.tool, case).context(row.name.to_owned())?;
            row.rounds.push(round);
        }
    }
    Ok(rows)
}

/// Prints each tool's costs, and their ratios to those of the last tool.
fn print_table(case: Case, rows: &[Row<'_>]) {
    let Some(baseline) = rows.last() else { return };
    println!(
        "{:<24} {:>28} {:>6} {:>16} {:>6} {:>13} {:>9} {:>13}",
        case.name,
        "us/request (min-max)",
        "ratio",
        "without start-up",
        "ratio",
        "short run, ms",
        "requests",
        "bytes/request"
    );
    for row in rows {
        let ratio =
            |cost: fn(&Round) -> f64| median(row.values(cost)) / median(baseline.values(cost));
        println!(
            "  {:<22} {:>28} {:>6.2} {:>16.2} {:>6.2} {:>13.0} {:>9.0} {:>13.0}",
            row.name,
            Spread::from_values(row.values(Round::whole_cost)).to_string(),
            ratio(Round::whole_cost),
            median(row.values(Round::marginal_cost)),
            ratio(Round::marginal_cost),
            median(row.values(|round| 1e3 * round.short.cpu_seconds)),
            median(row.values(|round| round.full.work.requests)),
            median(row.values(|round| round.full.work.bytes / round.full.work.requests)),
        );
    }
}
