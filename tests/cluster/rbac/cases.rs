//! The commands of each row of the page, with small loads.

use std::{fs, thread};

use serde_json::{Value, json};

use super::{User, create};

const SETUP_PROFILE: &str = "version: 1
setup: [{count: 2, manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: map-$index}}}]
specs: [{total: 5, requests: [{shares: 1, quorumList: {version: v1, resource: configmaps, namespace: $namespace}}]}]
";
const KUBELETS: &str =
    "run --plugin kubelets --set nodes=1 --set startSeconds=1 --shards 1 --client 20";
const POD_STARTUP: &str =
    "run --plugin pod_startup_latency --set workload.pods=2 --set threshold=10m";
/// The first step always runs. On a busy machine it may fail, and the timeout then ends the bisection.
const POD_SEARCH: &str = "search examples/search/pod.yaml --from 10 --to 10 --step 1s --timeout 24s --threshold 'pod_startup p50 < 5s'";
/// Limits a search to one rate. Without the timeout, the threshold would lengthen the step from 3 s to a minute.
const ONE_STEP: &str = "--from 20 --to 20 --step 1s --timeout 24s --client 10 --conns 1 --threshold 'response p50 < 1m'";

/// Calls `run` for all commands concurrently.
fn concurrently(commands: &[&str], run: impl Fn(&str) + Sync) {
    let run = &run;
    thread::scope(|scope| {
        for command in commands {
            scope.spawn(move || run(command));
        }
    });
}

/// Runs a load and returns its report. A busy server may fail some requests; the audit log shows those that it denied.
#[track_caller]
fn run_load(user: &User<'_>, args: &str) -> Value {
    let output = user.run_to_any_result(&format!("{args} --output json"));
    let report: Value = serde_json::from_str(&output.stdout).unwrap();
    assert!(report["overall"]["succeeded"].as_u64() > Some(0), "{args}");
    report
}

/// Copies an example into the user's directory, with these replacements.
fn write_example(user: &User<'_>, example: &str, name: &str, replacements: &[(&str, &str)]) {
    let mut text = fs::read_to_string(user.kperf.path("examples").join(example)).unwrap();
    for (old, new) in replacements {
        assert!(text.contains(old), "{example} lacks {old}");
        text = text.replace(old, new);
    }
    user.kperf.write(name, &text);
}

pub(super) fn requests(user: &User<'_>) {
    // Equal shares make it certain that a short load sends every request type.
    let shares = ["40", "10", "5", "2"].map(|shares| format!("shares: {shares},"));
    let mut replacements = vec![
        ("total: 2000", "total: 250"),
        ("keySpaceSize: 100", "keySpaceSize: 2"),
    ];
    replacements.extend(shares.iter().map(|shares| (shares.as_str(), "shares: 1,")));
    write_example(user, "profiles/nine-kinds.yaml", "nine.yaml", &replacements);
    run_load(user, "run nine.yaml --yes");
    run_load(user, "run examples/audit-logs/trace.txt");
    let watch = "--set version=v1 --set resource=pods --set watchers=1 --duration 1s";
    user.run_to_any_result(&format!("run --plugin watch {watch}"));

    let replacements = [("duration: 10", "total: 5")];
    write_example(user, "search/lists.yaml", "lists.yaml", &replacements);
    user.run("runner run --config lists.yaml");
    user.run_to_any_result(&format!("search lists.yaml {ONE_STEP}"));
    write_example(user, "runner-groups/lists.yaml", "rg.yaml", &replacements);
    run_load(user, "rg run --local 1 --runnergroup rg.yaml");
}

pub(super) fn setup(user: &User<'_>) {
    user.kperf.write("setup.yaml", SETUP_PROFILE);
    run_load(user, "run setup.yaml");
}

pub(super) fn kubelets(user: &User<'_>) {
    let args = format!("{KUBELETS} --set objects=2 --duration 10m --output json");
    let output = user.run_until_request(&args, "update", "leases");
    assert!(output.stderr.contains("1 node"), "{}", output.stderr);
}

pub(super) fn impersonation(user: &User<'_>) {
    let replacements = [("duration: 10", "total: 5\n    as: kperf-requests")];
    write_example(user, "search/lists.yaml", "lists.yaml", &replacements);
    run_load(user, "run lists.yaml");
    let flags = "--set impersonate=true --grant impersonate:users --duration 3s --keep";
    // The cleanup does not impersonate, so it would need the role of `kubelets`.
    let report = run_load(user, &format!("{KUBELETS} {flags}"));
    let run_id = report["run_id"].as_str().unwrap();
    user.run_as_admin(&format!("cleanup --run {run_id}"));
}

pub(super) fn pod_startup(user: &User<'_>) {
    concurrently(&["watch-2026", "api-2024"], |definition| {
        user.run(&format!("{POD_STARTUP} --set definition={definition}"));
    });
}

pub(super) fn clusterloader2(user: &User<'_>) {
    user.run(
        "run examples/workloads/clusterloader2/config.yaml \
         --set overrides.CL2_REPLICAS=2 --set overrides.CL2_THRESHOLD=10m",
    );
}

pub(super) fn kube_burner(user: &User<'_>) {
    user.run("run examples/workloads/kube-burner/density.yml --set jobs.0.jobIterations=2");
}

pub(super) fn perfscale(user: &User<'_>) {
    user.kperf.write_density_workload(|text| {
        text.replace("replicas: 100", "replicas: 2")
            .replace("waitWhenFinished: 30s", "waitWhenFinished: 0s")
    });
    user.run("run density.yaml");
}

pub(super) fn operator(user: &User<'_>) {
    // The example's thresholds would assert speed.
    let replacements = [("< 5s", "< 10m"), ("< 2s", "< 10m")];
    write_example(user, "operators/deployment.yaml", "op.yaml", &replacements);
    user.run("run op.yaml --set count=2");
}

pub(super) fn incidents(user: &User<'_>) {
    let times = "--set periods.before=8s --set periods.during=8s --set periods.after=8s";
    concurrently(&["slow-webhook", "conversion"], |name| {
        user.run_to_any_result(&format!("run examples/incidents/{name}.yaml {times}"));
    });
}

pub(super) fn searches(user: &User<'_>) {
    let replacements = [(
        "resource: configmaps",
        "resource: configmaps, namespace: ns-0",
    )];
    write_example(user, "search/lists.yaml", "lists.yaml", &replacements);
    let grow = format!("search lists.yaml --rate 20 {ONE_STEP} --grow");
    let objects = format!("{grow} examples/search/configmap.yaml");
    let watchers = format!("{grow} watchers");
    concurrently(&[POD_SEARCH, &objects, &watchers], |args| {
        user.run_to_any_result(args);
    });
}

pub(super) fn node_pools(user: &User<'_>) {
    user.run("vc nodepool add single --nodes 1");
    user.run("vc nodepool batch-add batch --nodes 1");
    user.run_to_any_result("search --grow nodes --from 1 --to 1");
    let pod = json!({
        "metadata": {"name": "on-pool"},
        "spec": {"nodeName": "single-0", "containers": [{"name": "app", "image": "app"}]},
    });
    let admin = user.plane.client().unwrap();
    create(admin, "/api/v1/namespaces/ns-0/pods", &pod);
    user.run("vc nodepool delete single batch-0");
}

pub(super) fn list_node_pools(user: &User<'_>) {
    user.run("vc nodepool list");
}

pub(super) fn scenarios(user: &User<'_>) {
    // Without this pool, one scenario could delete the pools' namespace while another starts to use it.
    user.run_as_admin("vc nodepool add placeholder --nodes 1");
    // The seed decides whether a short load sends every request of its mix.
    let run = |command: &str| drop(user.run(&format!("{command} --runners 1 --seed 1")));
    let run_until = |scenario: &str, verb: &str, resource: &str| {
        let args =
            format!("bench {scenario} --runners 1 --nodes 1 --pods 1 --rate 2 --duration 600");
        user.run_until_request(&args, verb, resource);
    };
    thread::scope(|scope| {
        scope.spawn(|| {
            run_until("node10_job1_pod100", "delete", "jobs");
            run("bench node100_job1_pod3k --nodes 1 --pods 1 --total 5");
        });
        scope.spawn(|| {
            let rollouts = "node100_pod10k --deployments 1 --interval 1s";
            run_until(rollouts, "patch", "deployments");
            run("bench node10_job1_pod1k --nodes 1 --pods 1 --total 20");
        });
        scope.spawn(|| {
            run("bench node100_job10_pod10k --nodes 1 --jobs 6 --pods-per-job 1 --total 20");
            run("warmup --nodes 1 --pods 1 --total 200 --rate 100");
        });
        scope.spawn(|| {
            run("bench list_configmaps --configmap-amount 2 --total 5");
            run("bench read_update --read-update-configmap-total 1 --total 30");
        });
        run("bench cilium_cr_list --num-cilium-endpoints 1 --num-cilium-identities 1 --total 5");
        run("bench timeseries_replay --duration 3");
    });
    user.run_as_admin("vc nodepool delete placeholder");
}

pub(super) fn data(user: &User<'_>) {
    for kind in ["configmap", "secret", "event", "pod", "daemonset"] {
        let flags = match kind {
            "daemonset" => "--count 1",
            // Deleting another case's node pool would delete a pod on its nodes.
            "pod" => "--total 1 --unscheduled",
            _ => "--total 1",
        };
        user.run(&format!("data {kind} add x {flags} --namespace fill"));
        user.run(&format!("data {kind} list --namespace fill"));
        user.run(&format!("data {kind} delete x --namespace fill"));
    }
    let admin = user.plane.client().unwrap();
    admin.delete("/api/v1/namespaces/fill").unwrap();
}

pub(super) fn cleanup(user: &User<'_>) {
    user.kperf.write("setup.yaml", SETUP_PROFILE);
    let run_id = user.run_as_admin("run setup.yaml --keep").run_id();
    assert!(user.run("cleanup --list").stdout.contains(&run_id));
    user.run(&format!("cleanup --run {run_id}"));
}

pub(super) fn optional(user: &User<'_>) {
    user.run_to_any_result(POD_SEARCH);
}
