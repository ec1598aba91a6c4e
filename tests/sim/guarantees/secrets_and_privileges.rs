//! Secrets and privileges do not spread. Each test has a row for every route by which a plugin runs, or a secret travels.

use std::{fs, thread};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use kperf_control_plane::Client;
use kperf_tests::{ChildProcess, Kperf, SimServer, kperf, plugin_build::scripted};
use serde_json::{Value, json};

const SECRET: &str = "k7qw2xvb";
const POD_GRANT: &str = "--grant=create:pods@_run";

#[derive(Clone, Copy, Debug)]
enum Format {
    Profile,
    Loads,
    Group,
    Incident,
}

impl Format {
    /// Returns a file with a set-up, whose load sends `request`.
    fn file(self, request: &Value) -> Value {
        let object = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a", "namespace": "$namespace"}});
        let setup = json!([{"manifest": object}]);
        let spec = json!({"name": "load", "rate": 2, "total": 1, "requests": [request]});
        let profile = json!({"version": 1, "setup": setup, "specs": [spec]});
        match self {
            Self::Profile => profile,
            Self::Loads => json!({"version": 1, "setup": setup, "loads": [spec]}),
            Self::Group => json!({"count": 1, "loadProfile": profile}),
            Self::Incident => json!({
                "incident": "test", "setup": setup, "periods": {"before": 8, "during": 8, "after": 8},
                "loads": [{"name": "load", "rate": 2, "requests": [request]}],
                "disruptions": [{"name": "reads", "rate": 2, "requests": [{"request": {"path": "/version"}}]}],
            }),
        }
    }
}

/// The ways in which a generator runs.
const GENERATOR_ROUTES: [(&str, Format); 9] = [
    ("run test.yaml", Format::Profile),
    ("run test.yaml", Format::Loads),
    ("run test.yaml --local --runners=1", Format::Profile),
    ("run test.yaml --repeat=1 --vary=conns=1", Format::Profile),
    ("rg run --local --runnergroup=test.yaml", Format::Group),
    (
        "search test.yaml --from=2 --to=2 --step=1s --timeout=1s",
        Format::Profile,
    ),
    (
        "search test.yaml --from=2 --to=2 --step=1s --timeout=1s --local --runners=1",
        Format::Profile,
    ),
    ("run test.yaml", Format::Incident),
    ("run test.yaml --local --runners=1", Format::Incident),
];

/// A simulator in its own process, on which grants are enforced.
struct Server {
    kperf: Kperf,
    sim: SimServer,
}

impl Server {
    fn start() -> Self {
        let kperf = kperf!();
        let sim = kperf.start_sim(&[
            "--objects=nodes=0,namespaces=1,pods=0",
            "--audit-log=audit.log",
        ]);
        Self { kperf, sim }
    }

    fn arguments<'a>(&'a self, command: &'a str, flags: &[&'a str]) -> Vec<&'a str> {
        let target = ["--kubeconfig", self.sim.kubeconfig()];
        command
            .split(' ')
            .chain(target)
            .chain(flags.iter().copied())
            .collect()
    }

    /// Starts a third-party generator that declares no grant.
    fn start_generator(
        &self,
        (command, format): (&str, Format),
        request: &Value,
        flags: &[&str],
    ) -> ChildProcess {
        let generator = self.kperf.path("generator.wasm");
        fs::copy(scripted("generator"), generator).unwrap();
        let entry =
            json!({"shares": 1, "plugin": "./generator.wasm", "config": {"requests": [request]}});
        self.kperf
            .write("test.yaml", &format.file(&entry).to_string());
        self.kperf.start(&self.arguments(command, flags))
    }

    /// Returns the distinct statuses of the requests whose path ends with `suffix`, other than reads.
    fn statuses(&self, suffix: &str) -> Vec<u64> {
        let log = fs::read_to_string(self.kperf.path("audit.log")).unwrap();
        let events = log
            .lines()
            .filter_map(|line| serde_json::from_str::<Value>(line).ok());
        let mut statuses: Vec<u64> = events
            .filter(|event| event["verb"] == "create" || event["verb"] == "delete")
            .filter(|event| event["requestURI"].as_str().unwrap().ends_with(suffix))
            .filter_map(|event| event["responseStatus"]["code"].as_u64())
            .collect();
        statuses.dedup();
        statuses
    }

    /// Ends the run once it has tried to create a pod.
    #[track_caller]
    fn assert_pod_status(&self, status: u64, mut run: ChildProcess) {
        let statuses = run.wait_until("the audit log has the pod", || {
            let statuses = self.statuses("/pods");
            (!statuses.is_empty())
                .then_some(statuses)
                .ok_or_else(String::new)
        });
        run.interrupt();
        let output = run.wait();
        assert_eq!(statuses, [status], "{}", output.text());
    }
}

fn pod_creation(is_privileged: bool) -> Value {
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"generateName": "p-"},
        "spec": {"hostPID": is_privileged, "schedulerName": "none", "containers": [{"name": "c", "image": "i"}]},
    });
    json!({
        "method": "POST", "path": "/api/v1/namespaces/$namespace/pods",
        "headers": {"content-type": "application/json"}, "body": pod.to_string(),
    })
}

/// The runs mostly wait, so a few of them run concurrently. The name of a thread shows the row that failed.
fn for_each_route(routes: &[(&'static str, Format)], check: impl Fn((&str, Format)) + Sync) {
    for routes in routes.chunks(3) {
        thread::scope(|scope| {
            for route in routes {
                let thread = thread::Builder::new().name(format!("{route:?}"));
                thread.spawn_scoped(scope, || check(*route)).unwrap();
            }
        });
    }
}

#[test]
fn third_party_generator_needs_a_grant_on_every_route() {
    let deletion = json!({"method": "DELETE", "path": "/api/v1/nodes/node-0"});
    for_each_route(&GENERATOR_ROUTES, |route| {
        for (request, grant, path) in [
            (&pod_creation(false), "--grant 'create:pods@_run'", "/pods"),
            (&deletion, "--grant 'delete:nodes'", "/node-0"),
        ] {
            let server = Server::start();
            let output = server.start_generator(route, request, &["--yes"]).wait();
            assert_ne!(output.code, Some(0), "{}", output.text());
            assert!(output.text().contains(grant), "{}", output.text());
            assert_eq!(server.statuses(path), [0; 0]);
        }
    });
}

#[test]
fn grant_for_pods_admits_no_privileged_pod_on_any_route() {
    for_each_route(&GENERATOR_ROUTES, |route| {
        let server = Server::start();
        let run = server.start_generator(route, &pod_creation(true), &[POD_GRANT]);
        server.assert_pod_status(403, run);
    });
}

#[test]
fn granted_pods_are_created() {
    let routes = [
        GENERATOR_ROUTES[0],
        GENERATOR_ROUTES[5],
        GENERATOR_ROUTES[7],
    ];
    for_each_route(&routes, |route| {
        let privileged = [POD_GRANT, "--grant=create:namespaces/privileged"];
        for (is_privileged, grants) in [(false, &privileged[..1]), (true, &privileged[..])] {
            let server = Server::start();
            let run = server.start_generator(route, &pod_creation(is_privileged), grants);
            server.assert_pod_status(201, run);
        }
    });
}

#[test]
fn arguments_of_commands_reach_no_output_or_journal() {
    let (assignment, word) = (
        format!("./hook --set db.pass={SECRET}"),
        format!("./hook {SECRET}"),
    );
    let after = format!("--after={word}");
    let variable = format!("--set=pin={SECRET}");
    let pin = json!({"pin": SECRET});
    // The flags, the file's `experiment` and its `variables`.
    let routes: [(&[&str], Value, Value); 5] = [
        (&["--before", &assignment], json!({}), json!({})),
        (&[&after], json!({}), json!({})),
        (
            &["--before=./hook $pin", &variable],
            json!({}),
            json!({"pin": "none"}),
        ),
        (
            &[],
            json!({"before": [["./hook", SECRET]], "after": ["./hook", SECRET]}),
            json!({}),
        ),
        (&[], json!({"before": ["./hook", "$pin"]}), pin),
    ];
    for (flags, experiment, variables) in routes {
        let kperf = kperf!();
        // The first call fails, and repeats its arguments.
        let hook = kperf.write(
            "hook",
            "#!/bin/sh\n[ -e called ] && exit\necho \"$@\" | tee called\nexit 1\n",
        );
        fs::set_permissions(hook, std::os::unix::fs::PermissionsExt::from_mode(0o755)).unwrap();
        let specs = json!([{"total": 1, "requests": [{"request": {"path": "/version"}}]}]);
        let file =
            json!({"version": 1, "variables": variables, "experiment": experiment, "specs": specs});
        kperf.write("test.yaml", &file.to_string());
        let command = "run test.yaml --sim=pods=0 --repeat=2 --resume --results-dir=out --allow=./hook -o t.md -o t.html -o t.json";
        let arguments: Vec<&str> = command.split(' ').chain(flags.iter().copied()).collect();
        let mut text = kperf.run(&arguments).text() + &kperf.run(&arguments).text();
        if flags
            .iter()
            .any(|flag| flag.starts_with("--before") || flag.starts_with("--after"))
        {
            text += &kperf.run(&[&arguments[..], &["--dry-run"]].concat()).text();
        }
        let received = fs::read_to_string(kperf.path("called")).expect(&text);
        assert!(received.contains(SECRET), "{received}");
        let stored = fs::read_dir(kperf.path("out"))
            .unwrap()
            .map(|entry| entry.unwrap().path());
        // Only the owner can read the logs of the commands.
        let stored =
            stored.filter(|path| path.extension().is_some_and(|extension| extension != "log"));
        for path in stored.chain(["t.md", "t.html", "t.json"].map(|name| kperf.path(name))) {
            text += &fs::read_to_string(path).expect(&text);
        }
        assert!(text.contains("./hook"), "{text}");
        assert_eq!(
            text.lines().find(|line| line.contains(SECRET)),
            None,
            "{flags:?}"
        );
    }
}

/// The simulator has no nodes, so each group is only created.
#[test]
fn runner_pods_get_secret_values_through_a_secret() {
    const GROUP: &str = "/api/v1/namespaces/runnergroups-kperf-io";
    let routes = [
        ("run test.yaml --runners=1", Format::Profile),
        ("rg run --wait --runnergroup=test.yaml", Format::Group),
        (
            "search test.yaml --from=2 --to=2 --runners=1",
            Format::Profile,
        ),
        ("run test.yaml --runners=1", Format::Incident),
    ];
    for_each_route(&routes, |(command, format)| {
        let server = Server::start();
        server
            .kperf
            .write("body.yaml", "metadata: {generateName: a-}");
        let request = json!({"request": {
            "method": "POST", "path": "/api/v1/namespaces/$namespace/configmaps", "file": "body.yaml", "headers": {"X-Token": SECRET},
        }});
        server
            .kperf
            .write("test.yaml", &format.file(&request).to_string());
        let mut launcher = server
            .kperf
            .start(&server.arguments(command, &["--runner-image=x"]));
        let client = Client::from_kubeconfig(&server.sim.kubeconfig).unwrap();
        let list = |resource: &str| client.get(&format!("{GROUP}/{resource}")).unwrap().json();

        launcher.wait_until("the Job, which is the last object of the group", || {
            let jobs = client.get("/apis/batch/v1/jobs").unwrap().json();
            jobs["items"].get(0).map(drop).ok_or_else(String::new)
        });
        let config_maps = list("configmaps").to_string();
        assert!(config_maps.contains("group.json"), "{config_maps}");
        for content in [SECRET, "data-0.gz"] {
            assert!(!config_maps.contains(content), "{config_maps}");
        }
        let secrets = list("secrets");
        assert!(secrets.to_string().contains("data-0.gz"), "{secrets}");
        let mut profiles = secrets["items"]
            .as_array()
            .unwrap()
            .iter()
            .filter_map(|secret| secret["data"]["profile.yaml"].as_str())
            .map(|profile| String::from_utf8(STANDARD.decode(profile).unwrap()).unwrap());
        assert!(
            profiles.any(|profile| profile.contains(SECRET)),
            "{secrets}"
        );
    });
}
