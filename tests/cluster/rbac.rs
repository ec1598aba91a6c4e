//! Runs the commands of `docs/reference/rbac.md` with exactly the documented roles, and compares the roles with the audit
//! log. The commands whose pods must run are in `tests/nodes`.

mod cases;
mod tenant;

use std::{
    collections::BTreeSet,
    iter,
    panic::{AssertUnwindSafe, catch_unwind},
    path::Path,
    sync::Mutex,
    thread,
    time::Instant,
};

use kperf_control_plane::{Client, ControlPlane, Seed};
use kperf_tests::{
    ChildProcess, ClusterCli, Kperf, ProcessOutput, eventually, kperf,
    rbac::{self, Roles},
    repo_root,
};
use serde_json::{Value, json};

use crate::{admin_kubeconfig, kwok_cluster, log_tail::LogTail};

const AUDIT_POLICY: &str = "
apiVersion: audit.k8s.io/v1
kind: Policy
omitStages: [RequestReceived]
rules: [{level: Metadata, userGroups: [documented]}]
";
const RBAC: &str = "/apis/rbac.authorization.k8s.io/v1";
/// The namespace in which Roles are bound.
const TENANT: &str = "tenant";

/// The first role of a row, and a function that runs the row's commands.
type Case = (&'static str, fn(&User<'_>));

/// More concurrent cases overload a control plane that shares two cores with other tests.
const WORKERS: usize = 4;

/// The outer entries run concurrently, the slowest first. The inner entries run in order.
const CASES: &[&[Case]] = &[
    // The first case must delete the last pool, and with it the objects that pools share.
    &[
        ("kperf-node-pools", cases::node_pools),
        ("kperf-scenarios", cases::scenarios),
    ],
    &[("kperf-tenant", tenant::run)],
    &[("kperf-incident", cases::incidents)],
    &[("kperf-kube-burner", cases::kube_burner)],
    &[("kperf-search", cases::searches)],
    &[("kperf-requests", cases::requests)],
    &[("kperf-kubelets", cases::kubelets)],
    &[(rbac::OPTIONAL, cases::optional)],
    &[("kperf-clusterloader2", cases::clusterloader2)],
    &[("kperf-perfscale", cases::perfscale)],
    &[("kperf-pod-startup", cases::pod_startup)],
    &[("kperf-operator", cases::operator)],
    &[("kperf-cleanup", cases::cleanup)],
    &[("kperf-setup", cases::setup)],
    &[("kperf-impersonate", cases::impersonation)],
    &[("kperf-data", cases::data)],
    &[("kperf-node-pool-reader", cases::list_node_pools)],
];

/// A user who has the roles of one row, and is named after its first role.
struct User<'a> {
    name: &'a str,
    audit_log: &'a Path,
    kperf: Kperf,
    kubeconfig: String,
    plane: &'a ControlPlane,
}

impl<'a> User<'a> {
    fn new(plane: &'a ControlPlane, audit_log: &'a Path, name: &'a str) -> Self {
        let kperf = kperf!();
        std::os::unix::fs::symlink(repo_root().join("examples"), kperf.path("examples")).unwrap();
        let kubeconfig = plane.kubeconfig_for_user(name, &["documented"]).unwrap();
        Self {
            name,
            audit_log,
            kperf,
            kubeconfig: kubeconfig.to_str().unwrap().to_owned(),
            plane,
        }
    }

    fn cli(&self) -> ClusterCli<'_> {
        ClusterCli {
            kperf: &self.kperf,
            kubeconfig: &self.kubeconfig,
        }
    }

    /// Runs a command that must succeed.
    #[track_caller]
    fn run(&self, args: &str) -> ProcessOutput {
        self.cli().run(args).assert_exit_code(0)
    }

    /// Runs a command whose result depends on the machine's speed, such as a search. The audit log shows that it ran.
    #[track_caller]
    fn run_to_any_result(&self, args: &str) -> ProcessOutput {
        let output = self.start(args).wait();
        assert!(matches!(output.code, Some(0 | 3)), "{}", output.text());
        output
    }

    /// Interrupts a long run once it has sent a request that it sends only after some time.
    #[track_caller]
    fn run_until_request(&self, args: &str, verb: &str, resource: &str) -> ProcessOutput {
        let fields = [
            ("username", self.name),
            ("verb", verb),
            ("resource", resource),
        ]
        .map(|(key, value)| format!(r#""{key}":"{value}""#));
        let mut log = LogTail::new(self.audit_log.to_owned());
        let mut process = self.start(args);
        process.wait_until(&format!("a request to {verb} {resource}"), || {
            let is_request = |line: &str| fields.iter().all(|field| line.contains(field));
            let is_logged = log.read_new_lines().lines().any(is_request);
            is_logged
                .then_some(())
                .ok_or_else(|| "not in the audit log".to_owned())
        });
        process.interrupt();
        process.wait().assert_exit_code(130)
    }

    fn start(&self, args: &str) -> ChildProcess {
        let mut command = self.kperf.command(&[]);
        command.args(shlex::split(args).unwrap());
        command.args(["--kubeconfig", &self.kubeconfig]);
        ChildProcess::start(command)
    }

    #[track_caller]
    fn run_as_admin(&self, args: &str) -> ProcessOutput {
        let admin = ClusterCli {
            kperf: &self.kperf,
            kubeconfig: &admin_kubeconfig(self.plane),
        };
        admin.run(args).assert_exit_code(0)
    }
}

#[track_caller]
fn create(admin: &Client, path: &str, object: &Value) -> Value {
    let response = admin.post(path, object).unwrap();
    response.error_for_status().unwrap().json()
}

/// Applies the page's manifests unchanged, binds the roles of each row, and waits until the bindings take effect.
fn apply_roles(admin: &Client, users: &[&str]) {
    let collection = |role: &rbac::Role| {
        if role.is_namespaced() {
            format!("{RBAC}/namespaces/{TENANT}/role")
        } else {
            format!("{RBAC}/clusterrole")
        }
    };
    for role in rbac::roles() {
        create(admin, &format!("{}s", collection(&role)), &role.manifest);
    }
    for user in users {
        for role in Roles::for_command(user).0 {
            let binding = json!({
                "metadata": {"name": format!("{user}.{}", role.name)},
                "roleRef": {"kind": role.manifest["kind"], "name": role.name},
                "subjects": [{"kind": "User", "name": user}],
            });
            create(admin, &format!("{}bindings", collection(&role)), &binding);
            // The authorizer reads roles from a cache.
            let rule = role.manifest["rules"].as_array().unwrap().last().unwrap();
            let review = json!({"spec": {"user": user, "resourceAttributes": {
                "verb": rule["verbs"][0], "group": rule["apiGroups"][0], "resource": rule["resources"][0],
                "namespace": TENANT,
            }}});
            eventually("the binding takes effect", || {
                let path = "/apis/authorization.k8s.io/v1/subjectaccessreviews";
                let review = create(admin, path, &review);
                let is_allowed = review["status"]["allowed"] == true;
                is_allowed.then_some(()).ok_or(review.to_string())
            });
        }
    }
}

/// Returns the cluster-scoped objects of the kinds that the commands create, with or without a run label.
fn cluster_scoped_objects(admin: &Client) -> BTreeSet<String> {
    let mut objects = BTreeSet::new();
    for path in [
        "/api/v1/namespaces",
        "/api/v1/nodes",
        "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations",
        "/apis/apiextensions.k8s.io/v1/customresourcedefinitions",
        "/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas",
        "/apis/flowcontrol.apiserver.k8s.io/v1/prioritylevelconfigurations",
        "/apis/rbac.authorization.k8s.io/v1/clusterroles",
        "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings",
    ] {
        let list = admin.get(path).unwrap().json();
        let items = list["items"].as_array().unwrap().iter();
        let live = items.filter(|item| item["metadata"]["deletionTimestamp"].is_null());
        objects.extend(live.map(|item| format!("{path}: {}", item["metadata"]["name"])));
    }
    objects
}

fn case_names() -> Vec<&'static str> {
    let cases = CASES.iter().copied().flatten();
    cases.map(|(name, _)| *name).collect()
}

#[test]
fn every_role_has_a_case() {
    let on_real_nodes = [
        rbac::RUNNER_GROUPS,
        rbac::NET_LAUNCH,
        rbac::OBSERVE_PODS,
        rbac::OBSERVE_ENDPOINTS,
    ];
    let tested = [&case_names()[..], &on_real_nodes].concat();
    for role in rbac::roles() {
        assert!(tested.contains(&&*role.name), "{} has no case", role.name);
    }
}

#[test]
#[ignore = "needs a control plane"]
fn commands_need_exactly_the_documented_roles() {
    let kperf = kperf!();
    let policy = kperf.write("policy.yaml", AUDIT_POLICY);
    let log = kperf.path("audit.log");
    let options = kwok_cluster::options()
        .seed(Seed {
            namespaces: 2,
            pods: 2,
            configmaps: 2,
        })
        .api_server_flag(format!("--audit-policy-file={}", policy.display()))
        .api_server_flag(format!("--audit-log-path={}", log.display()));
    let plane = &ControlPlane::start(options).unwrap();
    let admin = plane.client().unwrap();
    let namespace = json!({"metadata": {"name": TENANT}});
    create(admin, "/api/v1/namespaces", &namespace);
    apply_roles(admin, &case_names());
    let initial_objects = cluster_scoped_objects(admin);

    // A failed case does not end the test, so that one run reports all differences.
    let (queue, failures) = (Mutex::new(CASES.iter()), Mutex::new(Vec::new()));
    let next_cases = || queue.lock().unwrap().next().copied();
    thread::scope(|scope| {
        for _ in 0..WORKERS {
            scope.spawn(|| {
                for (name, case) in iter::from_fn(next_cases).flatten() {
                    let start = Instant::now();
                    let run = AssertUnwindSafe(|| case(&User::new(plane, &log, name)));
                    if catch_unwind(run).is_err() {
                        let failure = format!("{name}: a command failed");
                        failures.lock().unwrap().push(failure);
                    }
                    eprintln!("{name}: {:.1?}", start.elapsed());
                }
            });
        }
    });
    let mut failures = failures.into_inner().unwrap();
    for name in case_names() {
        failures.extend(Roles::for_command(name).differences_from_audit_log(&log, name));
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));

    let leftovers = &cluster_scoped_objects(admin) - &initial_objects;
    assert!(leftovers.is_empty(), "{leftovers:#?}");
    kperf.assert_no_leftovers(&admin_kubeconfig(plane), None);
}
