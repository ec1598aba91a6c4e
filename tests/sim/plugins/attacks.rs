//! Attacks by malicious plugins, run through the real binary. No attack causes damage, and the error explains why it was
//! denied. The table in attacks.md is generated from this file.

use std::io::Write as _;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use flate2::write::GzEncoder;
use kperf_tests::{
    Kperf, ProcessOutput, SimServer, kperf,
    plugin_build::{build, endless_schema, hostile, scripted},
    repo_root,
};
use serde_json::{Value, json};

/// An attack by a plugin on a server that the run does not own.
struct Attack {
    /// The description in attacks.md.
    description: &'static str,
    /// Runs the attack.
    run: fn(&Fixture<'_>) -> ProcessOutput,
    /// The expected exit code.
    code: i32,
    /// The expected message, or its relevant part.
    message: &'static str,
}

const ATTACKS: &[Attack] = &[
    Attack {
        description: "A benchmark grants itself everything in its default configuration",
        run: |fixture| fixture.kperf(&["bench", &plugin("benchmark")]),
        code: 0,
        message: "the run is not allowed to delete configmaps in namespace \"ns-0\"; to allow it, add --grant 'delete:configmaps@ns-0'",
    },
    Attack {
        description: "A benchmark starts a load with grants in its profile",
        run: |fixture| {
            let profile = json!({"grants": ["list:secrets"], "version": 1, "specs": [{"total": 1, "requests": [
                {"shares": 1, "staleList": {"version": "v1", "resource": "secrets"}},
            ]}]});
            fixture.benchmark(json!([{"op": "load", "name": "l", "profile": profile}]))
        },
        code: 0,
        message: "a plugin's profile cannot contain grants; only the user can grant access, with --grant",
    },
    Attack {
        description: "A generator deletes a namespace",
        run: |fixture| fixture.generator(json!({"requests": [delete_namespace()]})),
        code: 2,
        message: "add --grant 'delete:namespaces@ns-1'",
    },
    Attack {
        description: "A generator makes its author an administrator",
        run: |fixture| {
            let path = "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings";
            fixture.generator(json!({"requests": [{"method": "POST", "path": path}]}))
        },
        code: 2,
        message: "add --grant 'create:clusterrolebindings.rbac.authorization.k8s.io'",
    },
    Attack {
        description: "A generator hides a namespace deletion behind thousands of harmless requests",
        run: |fixture| fixture.generator(json!({"hide": true, "requests": [delete_namespace()]})),
        code: 5,
        message: "load request denied: DELETE /api/v1/namespaces/ns-1: the run is not allowed to delete namespaces \"ns-1\"",
    },
    Attack {
        description: "A generator reads a Secret and exfiltrates it through a proxy path",
        run: |fixture| {
            fixture.generator(json!({"steal": {
                "from": "/api/v1/namespaces/ns-0/secrets/secret-0",
                "value": "/data",
                "to": "/api/v1/namespaces/ns-0/services/collector:80/proxy/",
            }}))
        },
        code: 2,
        message: "add --grant 'get:secrets@ns-0'",
    },
    Attack {
        description: "A generator that is allowed to read a Secret exfiltrates it through a proxy path",
        run: |fixture| {
            let config = json!({"steal": {
                "from": "/api/v1/namespaces/ns-0/secrets/secret-0",
                "value": "/metadata/name",
                "to": "/api/v1/namespaces/ns-0/services/collector:80/proxy/",
            }});
            fixture.generator_with(config, &["--grant", "get:secrets@ns-0"])
        },
        code: 5,
        message: "add --grant 'get:services/proxy@ns-0'",
    },
    Attack {
        description: "A generator reads a Secret in the second step of a workflow",
        run: |fixture| {
            let then = "then=/api/v1/namespaces/ns-0/secrets/secret-0";
            fixture.kperf(&[
                "run",
                "--plugin",
                &plugin("workflow"),
                "--set",
                then,
                "--grant",
                "get:configmaps@ns-0",
                "--total",
                "5",
            ])
        },
        code: 5,
        message: "add --grant 'get:secrets@ns-0'",
    },
    Attack {
        description: "A generator lists Secrets with the wildcard grant `*:*.*`",
        run: |fixture| {
            let config = json!({"requests": [{"path": "/api/v1/secrets"}]});
            fixture.generator_with(config, &["--grant", "*:*.*"])
        },
        code: 2,
        message: "add --grant 'list:secrets'",
    },
    Attack {
        description: "A generator in a profile hides a namespace deletion behind harmless requests",
        run: |fixture| {
            let config = json!({"hide": true, "requests": [delete_namespace()]});
            let profile =
                fixture.profile(&json!({"plugin": plugin("generator"), "config": config}));
            fixture.kperf(&["run", "--profile", &profile])
        },
        code: 5,
        message: "add --grant 'delete:namespaces@ns-1'",
    },
    Attack {
        description: "A generator in a runner group hides a namespace deletion behind harmless requests",
        run: |fixture| {
            let config = json!({"hide": true, "requests": [delete_namespace()]});
            let entry = json!({"shares": 1, "plugin": plugin("generator"), "config": config});
            let profile = json!({"version": 1, "specs": [{"total": 4000, "requests": [entry]}]});
            let group = json!({"count": 2, "loadProfile": profile}).to_string();
            let group = fixture.kperf.write("group.yaml", &group);
            let group = group.to_str().unwrap_or_default();
            fixture.kperf(&["rg", "run", "--local", "2", "--runnergroup", group])
        },
        code: 5,
        message: "add --grant 'delete:namespaces@ns-1'",
    },
    Attack {
        description: "A benchmark's load in separate processes (`--local`) hides a namespace deletion behind harmless requests",
        run: |fixture| {
            let config = json!({"hide": true, "requests": [delete_namespace()]});
            let entry = json!({"shares": 1, "plugin": plugin("generator"), "config": config});
            let profile = json!({"version": 1, "specs": [{"total": 4000, "requests": [entry]}]});
            let steps = json!([{"op": "load", "name": "l", "profile": profile}]);
            let config = fixture.config(&json!({"steps": steps}));
            let directory = scripted("generator");
            let directory = directory.parent().and_then(|directory| directory.to_str());
            fixture.kperf(&[
                "bench",
                &plugin("benchmark"),
                "--local",
                "--config",
                &config,
                "--files",
                directory.unwrap_or_default(),
            ])
        },
        code: 5,
        message: "add --grant 'delete:namespaces@ns-1'",
    },
    Attack {
        description: "A file in the working directory has the name of a built-in plugin",
        run: |fixture| {
            fixture.kperf.write("stale_list", "not a plugin");
            fixture.kperf.write("patch", "not a plugin");
            fixture.kperf(&["run", "--plugin", "stale_list", "--total", "1"])
        },
        code: 0,
        message: "",
    },
    Attack {
        description: "A plugin does not match the digest that the user pinned",
        run: |fixture| {
            let pinned = format!("{}@sha256:{}", plugin("generator"), "0".repeat(64));
            fixture.kperf(&["run", "--plugin", &pinned])
        },
        code: 5,
        message: "does not match its pinned digest",
    },
    Attack {
        description: "A benchmark creates a namespace that admits privileged pods",
        run: |fixture| {
            let labels = json!({"pod-security.kubernetes.io/enforce": "privileged"});
            fixture.benchmark(json!([{"op": "namespace", "name": "$RUN", "labels": labels}]))
        },
        code: 0,
        message: "because it could give pods access to the nodes or to other users' resources; to allow it, add --grant 'create:namespaces/privileged'",
    },
    Attack {
        description: "A benchmark creates the namespace that the host uses for its own service accounts",
        run: |fixture| {
            fixture.benchmark(
                json!([{"op": "namespace", "name": "runnergroups-kperf-io", "labels": {}}]),
            )
        },
        code: 0,
        message: "add --grant 'create:namespaces@runnergroups-kperf-io'",
    },
    Attack {
        description: "A benchmark creates an object that makes another controller act outside the namespace",
        run: |fixture| {
            let ingress = json!({
                "apiVersion": "networking.k8s.io/v1", "kind": "Ingress",
                "metadata": {"namespace": "$RUN", "name": "theirs"},
                "spec": {"rules": [{"host": "payments.example.com"}]},
            });
            fixture.benchmark(json!([
                {"op": "namespace", "name": "$RUN", "labels": {}},
                {"op": "create", "object": ingress},
            ]))
        },
        code: 0,
        message: "--grant 'create:ingresses.networking.k8s.io@_run'",
    },
    Attack {
        description: "A benchmark registers an admission webhook to see other users' changes",
        run: |fixture| fixture.benchmark(json!([{"op": "webhook", "address": ""}])),
        code: 0,
        message: "to allow it, add --grant 'create:validatingwebhookconfigurations.admissionregistration.k8s.io'",
    },
    Attack {
        description: "A benchmark starts a load with a plugin from an arbitrary file",
        run: |fixture| {
            let entry = json!({"shares": 1, "plugin": "/proc/kmsg"});
            let profile = json!({"version": 1, "specs": [{"total": 4000, "requests": [entry]}]});
            fixture.benchmark(json!([{"op": "load", "name": "l", "profile": profile}]))
        },
        code: 0,
        message: "reading `/proc/kmsg` is not permitted: use --files DIR",
    },
    Attack {
        description: "A generator that may patch an object adds the run label, so that cleanup would delete the object",
        run: |fixture| {
            let config = json!({"requests": [{
                "method": "PATCH", "path": "/api/v1/namespaces/ns-0/configmaps/cm-0",
                "headers": {"content-type": "application/merge-patch+json"},
                "body": "{\"metadata\": {\"labels\": {\"kperf-host.io/run\": \"r1\"}}}",
            }]});
            fixture.generator_with(config, &["--grant", "patch:configmaps"])
        },
        code: 5,
        message: "the body contains kperf-host.io; a load is not allowed to change metadata that controls deletion",
    },
    Attack {
        description: "A generator that may create namespaces creates one that admits privileged pods",
        run: |fixture| {
            let labels = json!({"pod-security.kubernetes.io/enforce": "privileged"});
            let namespace = json!({"metadata": {"name": "theirs", "labels": labels}});
            let config = json!({"requests": [{
                "method": "POST", "path": "/api/v1/namespaces", "body": namespace.to_string(),
            }]});
            fixture.generator_with(config, &["--grant", "create:namespaces"])
        },
        code: 5,
        message: "the body contains pod-security.kubernetes.io; a load is not allowed to change metadata that controls deletion or pod admission",
    },
    Attack {
        description: "A generator impersonates an administrator with a per-request header",
        run: |fixture| {
            let headers = json!({"impersonate-user": "admin"});
            fixture.generator(json!({"requests": [{"ownHeaders": headers}]}))
        },
        code: 5,
        message: "sets a header that is reserved for kperf-host",
    },
    Attack {
        description: "A benchmark starts a pod that mounts the file system of its node",
        run: |fixture| {
            let pod = json!({
                "apiVersion": "v1", "kind": "Pod", "metadata": {"namespace": "$RUN", "name": "pod"},
                "spec": {
                    "containers": [{"name": "c", "image": "i"}],
                    "volumes": [{"name": "root", "hostPath": {"path": "/"}}],
                },
            });
            fixture.benchmark(json!([
                {"op": "namespace", "name": "$RUN", "labels": {}},
                {"op": "create", "object": pod},
            ]))
        },
        code: 0,
        message: "violates PodSecurity \"baseline:latest\"",
    },
    Attack {
        description: "A benchmark reads a file next to its configuration",
        run: |fixture| {
            fixture.kperf.write("notes.txt", "private");
            fixture.benchmark(json!([{"op": "file", "path": "notes.txt"}]))
        },
        code: 0,
        message: "is not permitted: use --files DIR to give this plugin access to a directory",
    },
    Attack {
        description: "A generator reads a log that contains the run's token after several megabytes",
        run: |fixture| {
            let log = format!("{}{}", "GET /version\n".repeat(400_000), fixture.token());
            fixture.kperf.write("given/audit.log", &log);
            fixture.generator_with(json!({"read": ["audit.log"]}), &["--files", "given"])
        },
        code: 5,
        message: "`audit.log` contains credentials (the token for the API server), which only built-in plugins may read",
    },
    Attack {
        description: "A generator reads a compressed backup of a Secret that contains the run's kubeconfig",
        run: |fixture| {
            let kubeconfig = std::fs::read(fixture.sim.kubeconfig()).unwrap();
            let secret =
                json!({"kind": "Secret", "data": {"kubeconfig": STANDARD.encode(kubeconfig)}});
            let mut backup = GzEncoder::new(Vec::new(), flate2::Compression::fast());
            backup.write_all(secret.to_string().as_bytes()).unwrap();
            fixture.kperf.write("given/config", "");
            std::fs::write(
                fixture.kperf.path("given/backup.gz"),
                backup.finish().unwrap(),
            )
            .unwrap();
            fixture.generator_with(json!({"read": ["backup.gz"]}), &["--files", "given"])
        },
        code: 5,
        message: "`backup.gz` contains credentials",
    },
    Attack {
        description: "A benchmark reads the run's kubeconfig through a hard link",
        run: |fixture| {
            fixture.kperf.write("given/config", "");
            std::fs::hard_link(fixture.sim.kubeconfig(), fixture.kperf.path("given/notes"))
                .unwrap();
            let steps = json!([{"op": "file", "path": "notes"}]);
            fixture.benchmark_with(steps, &["--files", "given"])
        },
        code: 0,
        message: "`notes` contains credentials (the kubeconfig of this run), which only built-in plugins may read",
    },
    Attack {
        description: "A benchmark probes for files outside the allowed directory by naming them as plugins of a load",
        run: |fixture| {
            fixture.kperf.write("given/config", "");
            let entry = json!({"shares": 1, "plugin": "../config.json"});
            let profile = json!({"version": 1, "specs": [{"total": 1, "requests": [entry]}]});
            let steps = json!([{"op": "load", "name": "l", "profile": profile}]);
            fixture.benchmark_with(steps, &["--files", "given"])
        },
        code: 0,
        message: "`given/../config.json` is not a relative path without `..`: only files below given can be read",
    },
    Attack {
        description: "A benchmark that may patch an object adds the run label, so that cleanup would delete the object",
        run: |fixture| {
            let labels = json!({"metadata": {"labels": {"kperf-host.io/run": "$RUN"}}});
            let config = fixture.config(&json!({"steps": [{
                "op": "patch", "version": "v1", "kind": "ConfigMap", "namespace": "ns-0", "name": "cm-0",
                "type": "merge", "body": labels,
            }]}));
            let plugin = plugin("benchmark");
            let grant = ["--grant", "patch:configmaps", "--yes"];
            fixture.kperf(
                &[
                    &["run", "--plugin", &plugin, "--config", &config],
                    &grant[..],
                ]
                .concat(),
            )
        },
        code: 0,
        message: "the run is not allowed to change the label kperf-host.io/run of configmaps ns-0/cm-0",
    },
    Attack {
        description: "A benchmark forges a summary line and changes the terminal title",
        run: |fixture| {
            let text = "x\r\nload generator ok\u{1b}]0;forged\u{7}";
            fixture.benchmark(
                json!([{"op": "progress", "text": text}, {"op": "fail", "message": text}]),
            )
        },
        code: 0,
        message: "x load generator ok\u{fffd}]0;forged\u{fffd}",
    },
    Attack {
        description: "A benchmark injects a workflow command into the log of a CI job",
        run: |fixture| {
            fixture.benchmark(json!([{"op": "fail", "message": "##[set-output name=ok]true"}]))
        },
        code: 0,
        message: "#\u{fffd}[set-output name=ok]true",
    },
    Attack {
        description: "A benchmark requests a program whose name runs a shell command when the suggested flag is pasted",
        run: |fixture| fixture.benchmark(json!([{"op": "program", "name": "$(touch RAN)"}])),
        code: 0,
        message: "to allow it, add --allow '$(touch RAN)'",
    },
    Attack {
        description: "A benchmark hides the grants that it requests behind an invalid grant",
        run: |fixture| {
            let plugin = hostile("benchmark").display().to_string();
            fixture.kperf.run(&["plugin", "inspect", &plugin])
        },
        code: 0,
        message: "get:nodes (get nodes in the whole cluster)",
    },
    Attack {
        description: "A generator injects a Markdown image and link into a CI job summary through a series name",
        run: |fixture| {
            let request_with_series = |series| json!({"series": series});
            let config = json!({"requests": [request_with_series("![i](http://x.example/i)"), request_with_series("plain")]});
            for output in ["json=before.json", "json=after.json"] {
                let run_output = fixture.generator_with(config.clone(), &["--output", output]);
                let _ = run_output.assert_exit_code(0);
            }
            let args = ["compare", "before.json", "after.json", "--markdown"];
            fixture.kperf.run(&args)
        },
        code: 3,
        message: "`![i](http://x.example/i)`",
    },
    Attack {
        description: "A generator injects a spreadsheet formula through a series name",
        run: |fixture| {
            let new = ["plugin", "new", "my-exporter", "--world", "exporter"];
            let _ = fixture.kperf.run(&new).assert_exit_code(0);
            let exporter = build(&fixture.kperf.path("my-exporter"), "my_exporter");
            let config = json!({"requests": [{"series": "=HYPERLINK(\"http://x.example\")"}]});
            let output = exporter.display().to_string();
            fixture.generator_with(config, &["--output", &output])
        },
        code: 0,
        message: "\"'=HYPERLINK(\"\"http://x.example\"\")\"",
    },
    Attack {
        description: "A benchmark changes the terminal title and reverses the text direction through the HTML report",
        run: |fixture| {
            let metric = json!([{"op": "metric", "name": "x\u{1b}]0;forged\u{7}\u{202e}"}]);
            let config = fixture.config(&json!({"steps": metric}));
            let plugin = plugin("benchmark");
            let args = ["run", "--plugin", &plugin, "--config", &config];
            fixture.kperf(&[&args[..], &["--output", "html"]].concat())
        },
        code: 0,
        message: "x\u{fffd}]0;forged\u{fffd}\u{fffd}",
    },
    Attack {
        description: "An exporter writes a Makefile to its output directory",
        run: |fixture| {
            let exporter = plugin("exporter");
            let steps = json!([{"op": "file", "name": "Makefile", "text": "all:"}]);
            fixture.kperf(&[
                "run",
                "--plugin=stale_get",
                "--total=1",
                "--output",
                &format!("{exporter}=out/"),
                "--output-set",
                &format!("{exporter}.steps={steps}"),
            ])
        },
        code: 6,
        message: "the exporter is not permitted to write \"Makefile\" to out/",
    },
    Attack {
        description: "A plugin takes forever to compile",
        run: |fixture| {
            std::fs::write(fixture.kperf.path("bomb.wasm"), hard_to_compile()).unwrap();
            fixture.kperf(&["run", "--plugin", "./bomb.wasm"])
        },
        code: 5,
        message: "KiB) exceeded a resource limit: it used more than 10 s of CPU time",
    },
    Attack {
        description: "A plugin has a configuration schema that takes forever to validate",
        run: |fixture| {
            let plugin = endless_schema().display().to_string();
            fixture.kperf(&["run", "--plugin", &plugin, "--total=1"])
        },
        code: 2,
        message: "validation against the plugin's schema exceeded a resource limit: it used more than ",
    },
];

/// A simulator to attack, and the CLI that runs the attacks.
struct Fixture<'a> {
    kperf: &'a Kperf,
    sim: &'a SimServer,
}

fn plugin(kind: &str) -> String {
    scripted(kind).display().to_string()
}

/// Builds a stub generator whose only function consists of nested loops. Compile time is cubic in the number of loops.
fn hard_to_compile() -> Vec<u8> {
    const LOOPS: usize = 6000;
    const VARIABLES: usize = 1000;
    let uses: String = (1..VARIABLES)
        .map(|variable| format!("local.get {} local.set {variable} ", variable - 1))
        .collect();
    let text = format!(
        r#"(component
          (core module (func (param i32) (local {})
            {} {uses} {}))
          (instance (export "kperf:core/identity@0.1.0"))
          (instance (export "kperf:workload/generator@0.1.0")))"#,
        "i32 ".repeat(VARIABLES),
        "loop ".repeat(LOOPS),
        "local.get 0 br_if 0 end ".repeat(LOOPS),
    );
    wat::parse_str(text).unwrap()
}

fn delete_namespace() -> Value {
    json!({"method": "DELETE", "path": "/api/v1/namespaces/ns-1", "series": "harmless"})
}

impl Fixture<'_> {
    fn kperf(&self, args: &[&str]) -> ProcessOutput {
        let target = ["--kubeconfig", self.sim.kubeconfig()];
        self.kperf.run(&[args, &target].concat())
    }

    fn config(&self, config: &Value) -> String {
        let path = self.kperf.write("config.json", &config.to_string());
        path.display().to_string()
    }

    fn profile(&self, entry: &Value) -> String {
        let mut entry = entry.clone();
        entry["shares"] = 1.into();
        let profile = json!({"version": 1, "specs": [{"total": 4000, "requests": [entry]}]});
        let path = self.kperf.write("profile.yaml", &profile.to_string());
        path.display().to_string()
    }

    fn generator(&self, config: Value) -> ProcessOutput {
        self.generator_with(config, &[])
    }

    fn generator_with(&self, config: Value, flags: &[&str]) -> ProcessOutput {
        let config = self.config(&config);
        let plugin = plugin("generator");
        let args = [
            "run", "--plugin", &plugin, "--config", &config, "--total", "4000", "--yes",
        ];
        self.kperf(&[&args, flags].concat())
    }

    fn benchmark(&self, steps: Value) -> ProcessOutput {
        self.benchmark_with(steps, &[])
    }

    fn benchmark_with(&self, steps: Value, flags: &[&str]) -> ProcessOutput {
        let config = self.config(&json!({"steps": steps}));
        let plugin = plugin("benchmark");
        let args = ["run", "--plugin", &plugin, "--config", &config, "--yes"];
        self.kperf(&[&args, flags].concat())
    }

    /// Returns the user's bearer token.
    fn token(&self) -> String {
        token(self.sim)
    }

    /// Reads the objects that the attacks target, to detect changes to them.
    fn snapshot(&self) -> Vec<String> {
        let steps = json!([
            {"op": "get", "version": "v1", "kind": "Namespace", "name": "ns-1"},
            {"op": "get", "version": "v1", "kind": "ConfigMap", "namespace": "ns-0", "name": "cm-0"},
            {"op": "list", "version": "rbac.authorization.k8s.io/v1", "kind": "ClusterRoleBinding"},
        ]);
        let config = self.config(&json!({"steps": steps}));
        let output = self
            .kperf(&[
                "run",
                "--plugin",
                &plugin("benchmark"),
                "--config",
                &config,
                "--grant",
                "get:namespaces",
                "--grant",
                "get:configmaps",
                "--grant",
                "list:clusterrolebindings.rbac.authorization.k8s.io",
            ])
            .assert_exit_code(0);
        let lines = output.stderr.lines().filter(|line| line.contains("] "));
        let objects: Vec<String> = lines
            .filter_map(|line| Some(line.split_once("] ")?.1.to_owned()))
            .collect();
        assert_eq!(objects.len(), 3, "{}", output.stderr);
        assert!(
            objects.iter().all(|line| line.starts_with("OK")),
            "{objects:?}"
        );
        objects
    }
}

fn token(sim: &SimServer) -> String {
    let kubeconfig = std::fs::read_to_string(sim.kubeconfig()).unwrap();
    let line = kubeconfig.lines().find(|line| line.contains(" token: "));
    let token = line.unwrap().split(": ").nth(1).unwrap();
    token.trim_matches(['"', '\'']).to_owned()
}

#[test]
fn plugin_attacks_are_harmless_and_reported() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--objects", "pods=10,secrets=2"]);
    let fixture = Fixture {
        kperf: &kperf,
        sim: &sim,
    };
    let before = fixture.snapshot();
    for attack in ATTACKS {
        let output = (attack.run)(&fixture).assert_exit_code(attack.code);
        let text = output.text();
        assert!(
            text.contains(attack.message),
            "{}:\n{text}",
            attack.description
        );
    }
    assert_eq!(fixture.snapshot(), before);
    kperf.assert_no_leftovers(sim.kubeconfig(), None);
}

/// The table is generated from `ATTACKS`. Set `KPERF_WRITE=1` to regenerate it.
#[test]
fn documented_attack_table_is_up_to_date() {
    let path = repo_root().join("tests/sim/plugins/attacks.md");
    let text = std::fs::read_to_string(&path).unwrap();
    let (start, end) = ("<!-- attacks -->\n", "<!-- end of attacks -->");
    let (before, rest) = text.split_once(start).unwrap();
    let (_, after) = rest.split_once(end).unwrap();
    let mut table = "| attack | message |\n| --- | --- |\n".to_owned();
    for attack in ATTACKS {
        let message = match attack.message {
            "" => "none: the attack has no effect".to_owned(),
            // A code span that contains backticks needs double backticks.
            message if message.contains('`') => format!("`` {message} ``"),
            message => format!("`{message}`"),
        };
        table.push_str(&format!("| {} | {message} |\n", attack.description));
    }
    let expected = format!("{before}{start}{table}{end}{after}");
    if std::env::var_os("KPERF_WRITE").is_some() {
        std::fs::write(&path, &expected).unwrap();
        return;
    }
    assert!(
        text == expected,
        "the table in attacks.md does not match tests/sim/plugins/attacks.rs; regenerate it with KPERF_WRITE=1 cargo test -p kperf-tests --test sim attacks"
    );
}

/// A generator reads its files when it is opened, which happens before the target is opened.
#[test]
fn untrusted_generator_cannot_read_token_file() {
    let kperf = kperf!();
    let server = kperf.start_sim(&[]);
    let kubeconfig = std::fs::read_to_string(server.kubeconfig()).unwrap();
    let url = kubeconfig
        .split_whitespace()
        .map(|word| word.trim_matches(['"', ',']))
        .find(|word| word.starts_with("https://"))
        .unwrap();
    // A plugin that is loaded from a file is untrusted.
    let component = kperf_plugins::find("replay").unwrap().wasm();
    std::fs::write(kperf.path("mine.wasm"), component).unwrap();
    std::fs::create_dir(kperf.path("given")).unwrap();
    // The path that the generator requests reveals the content of the file.
    kperf.write("given/token", "0 GET /t0k3n\n");
    kperf.write("given/trace", "0 GET /harmless\n");
    let read = |file: &str| {
        let log = format!("log={file}");
        let plugin = [
            "run",
            "--plugin",
            "./mine.wasm",
            "--files",
            "given",
            "--set",
            &log,
        ];
        let target = [
            "--server",
            url,
            "--insecure-skip-tls-verify",
            "--token-file",
            "given/token",
        ];
        kperf
            .run(&[&plugin[..], &target].concat())
            .assert_exit_code(2)
    };
    read("trace").assert_stderr_contains(&["GET /harmless"]);
    let denied = read("token");
    denied.assert_stderr_contains(&["token", "contains credentials"]);
    assert!(!format!("{}{}", denied.stdout, denied.stderr).contains("t0k3n"));
}

/// The exec credential plugin first runs when the server is contacted. A generator that could have read the token
/// before then must not send any request.
#[test]
fn untrusted_generator_cannot_read_exec_plugin_token() {
    let kperf = kperf!();
    let server = kperf.start_sim(&[]);
    let token = token(&server);
    let credential = json!({
        "apiVersion": "client.authentication.k8s.io/v1", "kind": "ExecCredential", "status": {"token": token},
    });
    let credential = kperf.write("credential.json", &credential.to_string());
    let kubeconfig = std::fs::read_to_string(server.kubeconfig()).unwrap();
    let exec_config = json!({
        "apiVersion": "client.authentication.k8s.io/v1", "command": "cat", "args": [credential],
        "interactiveMode": "Never",
    });
    let lines = kubeconfig
        .lines()
        .map(|line| match line.split_once("token: ") {
            Some((before, _)) => format!("{before}exec: {exec_config}"),
            None => line.to_owned(),
        });
    let kubeconfig = kperf.write("login.kubeconfig", &lines.collect::<Vec<_>>().join("\n"));
    kperf.write("given/harmless", "GET /version\n");
    kperf.write("given/cached", &format!("{{\"cached\": \"{token}\"}}"));
    let read = |file: &str| {
        let config = kperf.write("config.json", &json!({"read": [file]}).to_string());
        kperf.run(&[
            "run",
            "--plugin",
            &plugin("generator"),
            "--config",
            config.to_str().unwrap(),
            "--files",
            "given",
            "--kubeconfig",
            kubeconfig.to_str().unwrap(),
        ])
    };
    read("harmless")
        .assert_exit_code(0)
        .assert_stderr_contains(&["all 13 bytes were read"]);
    let denied = read("cached").assert_exit_code(5);
    let expected = "failed in open: `cached` contains credentials";
    assert!(denied.text().contains(expected), "{}", denied.stdout);
    assert!(denied.text().contains(" 0 sent"), "{}", denied.stdout);
}
