//! Requests and response parsing for each content type that API servers support.

use kperf_tests::{kperf, report_assertions::metric};

const PODS: [(&str, &str); 2] = [("verb", "LIST"), ("resource", "pods")];

/// The continue token is in a different place in CBOR, Table and YAML responses than in JSON.
#[test]
fn paginated_list_is_one_request_in_every_format() {
    let kperf = kperf!();
    for format in ["json", "protobuf", "cbor", "yaml", "table"] {
        let profile = format!(
            "version: 1\nspecs:\n- total: 5\n  contentType: {format}\n  requests:\n  \
             - {{shares: 1, quorumList: {{version: v1, resource: pods, limit: 40, allPages: true}}}}\n"
        );
        kperf.write("pages.yaml", &profile);
        let args = "run pages.yaml --sim namespaces=1,pods=100 --output json=r.json";
        let args: Vec<&str> = args.split(' ').collect();
        let _ = kperf.run(&args).assert_exit_code(0);
        let report = kperf.json("r.json");
        let overall = &report["overall"];
        assert_eq!(
            (&overall["sent"], &overall["succeeded"]),
            (&5.into(), &5.into())
        );
        assert_eq!(report["phases"][0]["settings"]["content_type"], format);
        // Pages of 40, 40 and 20 pods.
        let server_requests = metric(&report, "server_requests", &PODS);
        assert_eq!(server_requests, Some(15.0), "{format}");
    }
}

/// A watch list succeeds only if its final bookmark is decoded.
#[test]
fn cbor_watch_list_succeeds_except_on_kubernetes_1_33() {
    let kperf = kperf!();
    let run = |target_flags: &str| {
        let command_line =
            format!("run --plugin watch_list --total 5 --content-type cbor {target_flags}");
        kperf.run(&command_line.split(' ').collect::<Vec<_>>())
    };
    let _ = run("--sim").assert_exit_code(0);
    let sim = kperf.start_sim(&["--kubernetes-version", "1.33"]);
    let rejected = run(&format!("--kubeconfig {}", sim.kubeconfig())).assert_exit_code(3);
    assert!(rejected.stdout.contains("422"), "{}", rejected.stdout);
}
