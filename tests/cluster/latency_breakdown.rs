//! The latency breakdown against a real API server's metrics. `compare diagnosis` has more cases.

use std::{fs, time::Duration};

use kperf_control_plane::{ControlPlane, Options, Seed};
use kperf_tests::{
    Port,
    fault_injection::{AdmissionWebhook, Delay, Filter, FilterWebhook, TcpProxy, WebhookKind},
    kperf,
    report_assertions::{finding, metric},
};

/// Long enough to dominate the latency on a busy machine.
const DELAY: Duration = Duration::from_millis(1500);

#[test]
#[ignore = "needs a control plane"]
fn attributes_planted_delays_to_their_components() {
    let kperf = kperf!();
    let etcd_port = Port::reserve().unwrap();
    let etcd = TcpProxy::start(vec![etcd_port.number()]).unwrap();
    let seed = Seed {
        namespaces: 1,
        configmaps: 50,
        ..Seed::default()
    };
    let options = Options::api_server()
        .dedicated()
        .etcd_proxy(etcd.port(), etcd_port)
        .seed(seed);
    let plane = ControlPlane::start(options).unwrap();
    let webhook =
        AdmissionWebhook::install(plane.client().unwrap(), WebhookKind::Validating, "ns-0")
            .unwrap();
    let network = TcpProxy::start(vec![plane.port().unwrap()]).unwrap();
    let kubeconfig = fs::read_to_string(super::admin_kubeconfig(&plane)).unwrap();
    let proxy_url = format!("https://127.0.0.1:{}", network.port());
    kperf.write("kubeconfig", &kubeconfig.replace(plane.url(), &proxy_url));

    let put = "--yes --plugin=put --set=name=cm --set=keySpaceSize=50 --set=payloadSize=10";
    for (component, slowdown, delay, load) in [
        ("webhook", webhook.slowdown(), DELAY, put),
        (
            "etcd",
            etcd.slowdown(),
            DELAY,
            "--plugin=quorum_get --set=name=cm-0",
        ),
        // Each scrape needs several round trips, and has a timeout.
        (
            "network",
            network.slowdown(),
            DELAY / 2,
            "--plugin=quorum_list",
        ),
    ] {
        slowdown.set(Some(Delay::Constant(delay)));
        let run = format!(
            "run {load} --set=resource=configmaps --set=namespace=ns-0 --rate=10 --total=20 --client=20 --kubeconfig=kubeconfig \
             --output=json=r.json"
        );
        let output = kperf
            .run(&run.split_whitespace().collect::<Vec<_>>())
            .assert_exit_code(0);
        slowdown.set(None);
        let report = kperf.json("r.json");
        let found = metric(&report, "added_latency", &[("component", component)]).unwrap();
        assert!(
            found >= delay.as_secs_f64() * 0.6,
            "{component}: {}",
            output.stdout
        );
        for innocent in ["webhook", "apf_queue"]
            .into_iter()
            .filter(|name| *name != component)
        {
            let time = metric(&report, "added_latency", &[("component", innocent)]).unwrap();
            assert!(time < found / 4.0, "{innocent}: {}", output.stdout);
        }
    }
}

#[test]
#[ignore = "needs a control plane"]
fn measures_authorization_and_audit_and_reports_a_webhook_that_fails_open() {
    let kperf = kperf!();
    let filters = [Filter::Authorization, Filter::Audit(&["RequestReceived"])];
    let [authorization, audit] = filters.map(|filter| FilterWebhook::start(filter).unwrap());
    let seed = Seed {
        namespaces: 1,
        configmaps: 50,
        ..Seed::default()
    };
    let options = Options::api_server().dedicated().seed(seed);
    let plane = ControlPlane::start(audit.configure(authorization.configure(options))).unwrap();
    let webhook =
        AdmissionWebhook::install(plane.client().unwrap(), WebhookKind::FailOpen, "ns-0").unwrap();
    let guest = plane.kubeconfig_for_user("guest", &["system:monitoring"]);
    kperf.write("kubeconfig", &fs::read_to_string(guest.unwrap()).unwrap());
    for slowdown in [
        authorization.slowdown(),
        audit.slowdown(),
        webhook.slowdown(),
    ] {
        slowdown.set(Some(Delay::Constant(DELAY)));
    }
    let run = "run --yes --plugin=put --set=name=cm --set=keySpaceSize=50 --set=payloadSize=10 --set=resource=configmaps \
               --set=namespace=ns-0 --rate=10 --total=20 --client=20 --kubeconfig=kubeconfig --output=json=r.json";
    let output = kperf
        .run(&run.split_whitespace().collect::<Vec<_>>())
        .assert_exit_code(3);
    let report = kperf.json("r.json");
    assert_eq!(report["answer"]["outcome"], "no-answer");
    for detail in ["authorization", "audit"] {
        let found = metric(&report, "added_latency_detail", &[("detail", detail)]);
        assert!(
            found >= Some(DELAY.as_secs_f64() * 0.6),
            "{detail}: {}",
            output.stdout
        );
    }
    assert!(metric(&report, "server_webhook_failed_open", &[]) >= Some(1.0));
    assert!(finding(&report, "server/webhook-failed-open").is_some());
    assert!(finding(&report, "server/shared-process").is_none());
}
