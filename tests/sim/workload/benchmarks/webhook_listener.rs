//! The addresses on which a benchmark's webhook listens.
#![cfg(target_os = "linux")]

use std::{fs, net::Ipv4Addr};

use kperf_tests::{Kperf, kperf, plugin_build};
use serde_json::json;

const GRANT: &str = "create:validatingwebhookconfigurations.admissionregistration.k8s.io";
/// An address reserved for documentation, so it is never local. No traffic is sent to it.
const NON_LOCAL_ADDRESS: &str = "203.0.113.1";
const WARNING: &str = "all interfaces";

struct Listener {
    url_host: String,
    address: Ipv4Addr,
    output: String,
}

fn start_webhook(kperf: &Kperf, address: &str, target: &[&str]) -> Listener {
    let steps = json!([{"op": "webhook", "address": address}, {"op": "sleep", "ms": 600_000}]);
    let (plugin, steps) = (
        plugin_build::scripted("benchmark"),
        format!("steps={steps}"),
    );
    kperf.write("empty.yaml", "{}");
    let run = [
        "run",
        "--plugin",
        plugin.to_str().unwrap(),
        "--config",
        "empty.yaml",
        "--set",
        &steps,
    ];
    let mut program = kperf.start(&[&run[..], target].concat());
    let line = program.wait_for_stderr_line("the webhook's URL", |line| line.contains("[webhook]"));
    let (_, url) = line.split_once("https://").expect(&line);
    let (authority, _) = url.split_once('/').unwrap();
    let (host, port) = authority.rsplit_once(':').unwrap();
    let listener = Listener {
        url_host: host.to_owned(),
        address: listening_address(program.id(), port.parse().unwrap()),
        output: program.stderr(),
    };
    program.kill();
    listener
}

/// Other processes may listen on the same port at other addresses.
fn listening_address(pid: u32, port: u16) -> Ipv4Addr {
    const LISTEN: &str = "0A";
    let open_files: Vec<String> = fs::read_dir(format!("/proc/{pid}/fd"))
        .unwrap()
        .filter_map(|entry| {
            Some(
                fs::read_link(entry.ok()?.path())
                    .ok()?
                    .display()
                    .to_string(),
            )
        })
        .collect();
    let sockets = fs::read_to_string("/proc/net/tcp").unwrap();
    let address = sockets.lines().find_map(|line| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let address = fields[1].strip_suffix(&format!(":{port:04X}"))?;
        let is_own = open_files.contains(&format!("socket:[{}]", fields[9]));
        (fields[3] == LISTEN && is_own).then(|| u32::from_str_radix(address, 16).unwrap())
    });
    address.expect(&sockets).to_ne_bytes().into()
}

#[test]
fn listens_only_on_loopback_with_the_simulator() {
    let kperf = kperf!();
    for address in [
        "",
        "127.0.0.1",
        "0.0.0.0",
        NON_LOCAL_ADDRESS,
        "webhook.invalid",
    ] {
        let listener = start_webhook(&kperf, address, &["--sim"]);
        assert_eq!(listener.address, Ipv4Addr::LOCALHOST, "{address}");
        assert_eq!(listener.url_host, "127.0.0.1");
        assert!(!listener.output.contains(WARNING), "{}", listener.output);
    }
}

#[test]
fn listens_on_all_interfaces_only_if_the_address_is_not_local() {
    let kperf = kperf!();
    let server = kperf.start_sim(&[]);
    let target = ["--kubeconfig", server.kubeconfig(), "--grant", GRANT];
    for (address, expected) in [
        ("127.0.0.2", Ipv4Addr::new(127, 0, 0, 2)),
        ("localhost", Ipv4Addr::LOCALHOST),
        (NON_LOCAL_ADDRESS, Ipv4Addr::UNSPECIFIED),
    ] {
        let listener = start_webhook(&kperf, address, &target);
        assert_eq!((&*listener.url_host, listener.address), (address, expected));
        let has_warned = listener.output.contains(WARNING);
        assert_eq!(has_warned, expected.is_unspecified(), "{}", listener.output);
    }
}

#[test]
fn wildcard_grants_allow_a_webhook() {
    let kperf = kperf!();
    let server = kperf.start_sim(&[]);
    for grant in ["create:*.admissionregistration.k8s.io", "*:*.*"] {
        let target = ["--kubeconfig", server.kubeconfig(), "--grant", grant];
        assert_eq!(
            start_webhook(&kperf, "", &target).address,
            Ipv4Addr::LOCALHOST
        );
    }
}
