//! Each distinct warning appears once.

use std::{
    io::{self, BufRead as _, BufReader, Write as _},
    net::{TcpListener, TcpStream},
    thread,
};

use kperf_sim::{Sim, SimConfig};
use kperf_tests::kperf;

const PROFILE: &str = "
version: 1
setup: [{count: 20, manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: map-$index}}}]
specs:
  - {total: 5, requests: [request: {path: /api/v1/nodes}]}
  - {total: 5, requests: [request: {path: /api/v1/nodes}]}
";

/// Forwards one request, and adds a warning that depends on it.
fn forward(mut client: TcpStream, address: &str) -> io::Result<u64> {
    let mut request = BufReader::new(client.try_clone()?);
    let mut line = String::new();
    request.read_line(&mut line)?;
    let mut server = TcpStream::connect(address)?;
    write!(server, "{line}Connection: close\r\n")?;
    let mut response = BufReader::new(server.try_clone()?);
    thread::spawn(move || io::copy(&mut request, &mut server));
    let mut head = String::new();
    response.read_line(&mut head)?;
    for (part, text) in [
        ("/nodes", "from-load\u{202e}"),
        ("/configmaps", "from-setup"),
        ("labelSelector", "from-cleanup"),
    ] {
        if line.contains(part) {
            head.push_str(&format!("Warning: 299 - \"{text}\"\r\n"));
        }
    }
    client.write_all(head.as_bytes())?;
    io::copy(&mut response, &mut client)
}

#[test]
fn warning_headers_of_setup_and_loads_are_reported_once() {
    let kperf = kperf!();
    kperf.write("p.yaml", PROFILE);
    let sim = Sim::start(SimConfig {
        tls: false,
        open: true,
        seed_objects: kperf_tests::FEW_PODS.parse().unwrap(),
        ..SimConfig::default()
    })
    .unwrap();
    let address = sim.address().to_string();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let server = format!("--server=http://{}", listener.local_addr().unwrap());
    thread::spawn(move || {
        for client in listener.incoming().map_while(Result::ok) {
            let address = address.clone();
            thread::spawn(move || forward(client, &address));
        }
    });
    for command in [
        &["run", "p.yaml", &server, "--output=json=a.json"][..],
        &["run", "p.yaml", &server, "--output=json=b.json"],
        &["merge", "a.json", "b.json"],
    ] {
        let text = kperf.run(command).assert_exit_code(0).text();
        let counts = ["from-load", "from-setup", "from-cleanup", "\u{202e}"]
            .map(|part| text.matches(part).count());
        // A run also prints the warnings of its set-up before the measurement.
        let from_setup = if command[0] == "run" { 2 } else { 1 };
        assert_eq!(counts, [1, from_setup, 0, 0], "{text}");
    }
}

#[test]
fn warning_about_unverified_connections_is_not_repeated() {
    let kperf = kperf!();
    kperf.write("p.yaml", PROFILE);
    let sim = kperf.start_sim(&[]);
    let kubeconfig = std::fs::read_to_string(sim.kubeconfig()).unwrap();
    kperf.write(
        "insecure.yaml",
        &kubeconfig.replace(
            "certificate-authority-data:",
            "insecure-skip-tls-verify: true #",
        ),
    );
    let output = kperf
        .run(&["run", "p.yaml", "--kubeconfig=insecure.yaml"])
        .assert_exit_code(0);
    let stderr = &output.stderr;
    let counts = stderr
        .lines()
        .filter(|line| line.starts_with("warning:"))
        .map(|line| stderr.matches(line).count());
    assert_eq!(counts.max(), Some(1), "{stderr}");
}
