//! CPU time per request, compared with h2load, oha and a minimal hyper client.

use std::path::Path;

use anyhow::ensure;

use crate::{
    nginx_server::Server,
    process_measurement::{is_on_path, print_costs, run, run_interleaved, to_strings},
};

pub(crate) struct Case {
    pub(crate) name: &'static str,
    object: &'static str,
    streams: u64,
    pub(crate) requests: u64,
}

const CONNECTIONS: u64 = 10;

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
    hyper: Option<&Path>,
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
    for case in cases(requests) {
        let url = server.object_url(case.object);
        let [n, c, m] = [case.requests, CONNECTIONS, case.streams].map(|number| number.to_string());
        let h2load = to_strings(&["h2load", "-n", &n, "-c", &c, "-m", &m, &url]);
        let mut clients = vec![("h2load", h2load)];
        if is_on_path("oha") {
            let mut oha = to_strings(&["oha", "-n", &n, "-c", &c, "-p", &m, &url]);
            oha.extend(to_strings(&["--http2", "--insecure", "--no-tui"]));
            clients.push(("oha", oha));
        }
        if let Some(hyper) = hyper {
            let [program, ca_file] =
                [hyper, &server.certificate_path()].map(|path| path.display().to_string());
            // The plugin `quorum_get` sends the same query.
            let url = format!("{url}?timeout=1m0s");
            clients.push(("hyper", to_strings(&[&program, &url, &ca_file, &n, &c, &m])));
        }
        for (name, kperf) in builds {
            clients.push((name, case.command(kperf, server)));
        }
        let runs = run_interleaved(&clients, rounds)?;
        print_costs(case.name, &clients, &runs, case.requests);
    }
    Ok(())
}
