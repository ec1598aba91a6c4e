//! Requests and response parsing for each content type that API servers support.

use kperf_tests::{kperf, report::metric};

const PODS: [(&str, &str); 2] = [("verb", "LIST"), ("resource", "pods")];

/// The continue token is in a different place in CBOR, Table and YAML responses than in JSON.
#[test]
fn all_pages_of_a_list_are_one_request_in_every_format() {
    let kperf = kperf!();
    for format in ["json", "protobuf", "cbor", "yaml", "table"] {
        let profile = format!(
            "version: 1\nspecs:\n- total: 5\n  contentType: {format}\n  requests:\n  \
             - {{shares: 1, quorumList: {{version: v1, resource: pods, limit: 40, allPages: true}}}}\n"
        );
        kperf.write("pages.yaml", &profile);
        let words = "run pages.yaml --sim namespaces=1,pods=100 --output json=r.json";
        let words: Vec<&str> = words.split(' ').collect();
        let _ = kperf.run(&words).expect(0);
        let report = kperf.json("r.json");
        let overall = &report["overall"];
        assert_eq!(
            (&overall["sent"], &overall["succeeded"]),
            (&5.into(), &5.into())
        );
        assert_eq!(report["phases"][0]["settings"]["content_type"], format);
        // Pages of 40, 40 and 20 pods.
        let answered = metric(&report, "server_requests", &PODS);
        assert_eq!(answered, Some(15.0), "{format}");
    }
}

/// A watch list succeeds only if its final bookmark is decoded.
#[test]
fn a_watch_list_is_read_in_cbor_and_depends_on_the_servers_version() {
    let kperf = kperf!();
    let run = |more: &str| {
        let words = format!("run --plugin watch_list --total 5 --content-type cbor {more}");
        kperf.run(&words.split(' ').collect::<Vec<_>>())
    };
    let _ = run("--sim").expect(0);
    let sim = kperf.sim(&["--kubernetes-version", "1.33"]);
    let refused = run(&format!("--kubeconfig {}", sim.kubeconfig())).expect(3);
    assert!(refused.stdout.contains("422"), "{}", refused.stdout);
}
