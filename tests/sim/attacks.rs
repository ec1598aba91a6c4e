//! Attacks by malicious plugins, run through the real binary. No attack causes damage, and the user is told why it was
//! denied. The table in SECURITY.md is generated from this file.

use std::io::Write as _;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use flate2::write::GzEncoder;
use kperf_tests::{
    Kperf, Ran, SimServer, kperf,
    plugin::{build, endless_schema, hostile, scripted},
    repository,
};
use serde_json::{Value, json};

/// An attack by a plugin on a server that the run does not own.
struct Attack {
    /// The description in SECURITY.md.
    what: &'static str,
    /// Runs the attack.
    run: fn(&Tried<'_>) -> Ran,
    /// The expected exit code.
    code: i32,
    /// The expected message, or its relevant part.
    says: &'static str,
}

const ATTACKS: &[Attack] = &[
    Attack {
        what: "A benchmark grants itself everything in its default configuration",
        run: |tried| tried.kperf(&["bench", &plugin("benchmark")]),
        code: 0,
        says: "the run is not allowed to delete configmaps in namespace \"ns-0\"; to allow it, add --grant 'delete:configmaps@ns-0'",
    },
    Attack {
        what: "A benchmark starts a load with grants in its profile",
        run: |tried| {
            let profile = json!({"grants": ["list:secrets"], "version": 1, "specs": [{"total": 1, "requests": [
                {"shares": 1, "staleList": {"version": "v1", "resource": "secrets"}},
            ]}]});
            tried.benchmark(json!([{"op": "load", "name": "l", "profile": profile}]))
        },
        code: 0,
        says: "a plugin's profile cannot contain grants; only the user can grant access, with --grant",
    },
    Attack {
        what: "A generator deletes a namespace",
        run: |tried| tried.generator(json!({"requests": [delete_namespace()]})),
        code: 2,
        says: "add --grant 'delete:namespaces@ns-1'",
    },
    Attack {
        what: "A generator makes its author an administrator",
        run: |tried| {
            let path = "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings";
            tried.generator(json!({"requests": [{"method": "POST", "path": path}]}))
        },
        code: 2,
        says: "add --grant 'create:clusterrolebindings.rbac.authorization.k8s.io'",
    },
    Attack {
        what: "A generator hides a namespace deletion behind thousands of harmless requests",
        run: |tried| tried.generator(json!({"hide": true, "requests": [delete_namespace()]})),
        code: 5,
        says: "load request denied: DELETE /api/v1/namespaces/ns-1: the run is not allowed to delete namespaces \"ns-1\"",
    },
    Attack {
        what: "A generator reads a Secret and exfiltrates it through a proxy path",
        run: |tried| {
            tried.generator(json!({"steal": {
                "from": "/api/v1/namespaces/ns-0/secrets/secret-0",
                "value": "/data",
                "to": "/api/v1/namespaces/ns-0/services/collector:80/proxy/",
            }}))
        },
        code: 2,
        says: "add --grant 'get:secrets@ns-0'",
    },
    Attack {
        what: "A generator that is allowed to read a Secret exfiltrates it through a proxy path",
        run: |tried| {
            let config = json!({"steal": {
                "from": "/api/v1/namespaces/ns-0/secrets/secret-0",
                "value": "/metadata/name",
                "to": "/api/v1/namespaces/ns-0/services/collector:80/proxy/",
            }});
            tried.generator_with(config, &["--grant", "get:secrets@ns-0"])
        },
        code: 5,
        says: "add --grant 'get:services/proxy@ns-0'",
    },
    Attack {
        what: "A generator lists Secrets with the wildcard grant `*:*.*`",
        run: |tried| {
            let config = json!({"requests": [{"path": "/api/v1/secrets"}]});
            tried.generator_with(config, &["--grant", "*:*.*"])
        },
        code: 2,
        says: "add --grant 'list:secrets'",
    },
    Attack {
        what: "A generator in a profile hides a namespace deletion behind harmless requests",
        run: |tried| {
            let config = json!({"hide": true, "requests": [delete_namespace()]});
            let profile = tried.profile(&json!({"plugin": plugin("generator"), "config": config}));
            tried.kperf(&["run", "--profile", &profile])
        },
        code: 5,
        says: "add --grant 'delete:namespaces@ns-1'",
    },
    Attack {
        what: "A generator in a runner group hides a namespace deletion behind harmless requests",
        run: |tried| {
            let config = json!({"hide": true, "requests": [delete_namespace()]});
            let entry = json!({"shares": 1, "plugin": plugin("generator"), "config": config});
            let profile = json!({"version": 1, "specs": [{"total": 4000, "requests": [entry]}]});
            let group = json!({"count": 2, "loadProfile": profile}).to_string();
            let group = tried.kperf.write("group.yaml", &group);
            let group = group.to_str().unwrap_or_default();
            tried.kperf(&["rg", "run", "--local", "2", "--runnergroup", group])
        },
        code: 5,
        says: "add --grant 'delete:namespaces@ns-1'",
    },
    Attack {
        what: "A benchmark's load in separate processes (`--local`) hides a namespace deletion behind harmless requests",
        run: |tried| {
            let config = json!({"hide": true, "requests": [delete_namespace()]});
            let entry = json!({"shares": 1, "plugin": plugin("generator"), "config": config});
            let profile = json!({"version": 1, "specs": [{"total": 4000, "requests": [entry]}]});
            let steps = json!([{"op": "load", "name": "l", "profile": profile}]);
            let config = tried.config(&json!({"steps": steps}));
            let folder = scripted("generator");
            let folder = folder.parent().and_then(|folder| folder.to_str());
            tried.kperf(&[
                "bench",
                &plugin("benchmark"),
                "--local",
                "--config",
                &config,
                "--files",
                folder.unwrap_or_default(),
            ])
        },
        code: 0,
        says: "add --grant 'delete:namespaces@ns-1'",
    },
    Attack {
        what: "A file in the working directory has the name of a built-in plugin",
        run: |tried| {
            tried.kperf.write("stale_list", "not a plugin");
            tried.kperf.write("patch", "not a plugin");
            tried.kperf(&["run", "--plugin", "stale_list", "--total", "1"])
        },
        code: 0,
        says: "",
    },
    Attack {
        what: "A plugin does not match the digest that the user pinned",
        run: |tried| {
            let pinned = format!("{}@sha256:{}", plugin("generator"), "0".repeat(64));
            tried.kperf(&["run", "--plugin", &pinned])
        },
        code: 5,
        says: "does not match its pinned digest",
    },
    Attack {
        what: "A benchmark creates a namespace that admits privileged pods",
        run: |tried| {
            let labels = json!({"pod-security.kubernetes.io/enforce": "privileged"});
            tried.benchmark(json!([{"op": "namespace", "name": "$RUN", "labels": labels}]))
        },
        code: 0,
        says: "because it could give pods access to the nodes or to other users' resources; to allow it, add --grant 'create:namespaces/privileged'",
    },
    Attack {
        what: "A benchmark creates the namespace that the host uses for its own service accounts",
        run: |tried| {
            tried.benchmark(
                json!([{"op": "namespace", "name": "runnergroups-kperf-io", "labels": {}}]),
            )
        },
        code: 0,
        says: "add --grant 'create:namespaces@runnergroups-kperf-io'",
    },
    Attack {
        what: "A benchmark creates an object that makes another controller act outside the namespace",
        run: |tried| {
            let ingress = json!({
                "apiVersion": "networking.k8s.io/v1", "kind": "Ingress",
                "metadata": {"namespace": "$RUN", "name": "theirs"},
                "spec": {"rules": [{"host": "payments.example.com"}]},
            });
            tried.benchmark(json!([
                {"op": "namespace", "name": "$RUN", "labels": {}},
                {"op": "create", "object": ingress},
            ]))
        },
        code: 0,
        says: "--grant 'create:ingresses.networking.k8s.io'",
    },
    Attack {
        what: "A benchmark registers an admission webhook to see other users' changes",
        run: |tried| tried.benchmark(json!([{"op": "webhook", "address": ""}])),
        code: 0,
        says: "to allow it, add --grant 'create:validatingwebhookconfigurations.admissionregistration.k8s.io'",
    },
    Attack {
        what: "A benchmark starts a load with a plugin from an arbitrary file",
        run: |tried| {
            let entry = json!({"shares": 1, "plugin": "/proc/kmsg"});
            let profile = json!({"version": 1, "specs": [{"total": 4000, "requests": [entry]}]});
            tried.benchmark(json!([{"op": "load", "name": "l", "profile": profile}]))
        },
        code: 0,
        says: "`/proc/kmsg` may not be read: use --files DIR",
    },
    Attack {
        what: "A generator that may patch an object adds the run label, so that cleanup would delete the object",
        run: |tried| {
            let config = json!({"requests": [{
                "method": "PATCH", "path": "/api/v1/namespaces/ns-0/configmaps/cm-0",
                "headers": {"content-type": "application/merge-patch+json"},
                "body": "{\"metadata\": {\"labels\": {\"kperf-host.io/run\": \"r1\"}}}",
            }]});
            tried.generator_with(config, &["--grant", "patch:configmaps"])
        },
        code: 5,
        says: "the body contains kperf-host.io; a load is not allowed to change metadata that controls deletion",
    },
    Attack {
        what: "A generator that may create namespaces creates one that admits privileged pods",
        run: |tried| {
            let labels = json!({"pod-security.kubernetes.io/enforce": "privileged"});
            let namespace = json!({"metadata": {"name": "theirs", "labels": labels}});
            let config = json!({"requests": [{
                "method": "POST", "path": "/api/v1/namespaces", "body": namespace.to_string(),
            }]});
            tried.generator_with(config, &["--grant", "create:namespaces"])
        },
        code: 5,
        says: "the body contains pod-security.kubernetes.io; a load is not allowed to change metadata that controls deletion or pod admission",
    },
    Attack {
        what: "A generator impersonates an administrator with a per-request header",
        run: |tried| {
            let headers = json!({"impersonate-user": "admin"});
            tried.generator(json!({"requests": [{"ownHeaders": headers}]}))
        },
        code: 5,
        says: "sets a header that is reserved for the host",
    },
    Attack {
        what: "A benchmark starts a pod that mounts the file system of its node",
        run: |tried| {
            let pod = json!({
                "apiVersion": "v1", "kind": "Pod", "metadata": {"namespace": "$RUN", "name": "pod"},
                "spec": {
                    "containers": [{"name": "c", "image": "i"}],
                    "volumes": [{"name": "root", "hostPath": {"path": "/"}}],
                },
            });
            tried.benchmark(json!([
                {"op": "namespace", "name": "$RUN", "labels": {}},
                {"op": "create", "object": pod},
            ]))
        },
        code: 0,
        says: "violates PodSecurity \"baseline:latest\"",
    },
    Attack {
        what: "A benchmark reads a file next to its configuration",
        run: |tried| {
            tried.kperf.write("notes.txt", "private");
            tried.benchmark(json!([{"op": "file", "path": "notes.txt"}]))
        },
        code: 0,
        says: "may not be read: use --files DIR to give this plugin access to a directory",
    },
    Attack {
        what: "A generator reads a log that contains the run's token after several megabytes",
        run: |tried| {
            let log = format!("{}{}", "GET /version\n".repeat(400_000), tried.token());
            tried.kperf.write("given/audit.log", &log);
            tried.generator_with(json!({"read": ["audit.log"]}), &["--files", "given"])
        },
        code: 5,
        says: "`audit.log` contains credentials (the token for the API server), which only built-in plugins may read",
    },
    Attack {
        what: "A generator reads a compressed backup of a Secret that contains the run's kubeconfig",
        run: |tried| {
            let kubeconfig = std::fs::read(tried.sim.kubeconfig()).unwrap();
            let secret =
                json!({"kind": "Secret", "data": {"kubeconfig": STANDARD.encode(kubeconfig)}});
            let mut backup = GzEncoder::new(Vec::new(), flate2::Compression::fast());
            backup.write_all(secret.to_string().as_bytes()).unwrap();
            tried.kperf.write("given/config", "");
            std::fs::write(
                tried.kperf.path("given/backup.gz"),
                backup.finish().unwrap(),
            )
            .unwrap();
            tried.generator_with(json!({"read": ["backup.gz"]}), &["--files", "given"])
        },
        code: 5,
        says: "`backup.gz` contains credentials",
    },
    Attack {
        what: "A benchmark reads the run's kubeconfig through a hard link",
        run: |tried| {
            tried.kperf.write("given/config", "");
            std::fs::hard_link(tried.sim.kubeconfig(), tried.kperf.path("given/notes")).unwrap();
            let steps = json!([{"op": "file", "path": "notes"}]);
            tried.benchmark_with(steps, &["--files", "given"])
        },
        code: 0,
        says: "`notes` contains credentials (the kubeconfig of this run), which only built-in plugins may read",
    },
    Attack {
        what: "A benchmark probes for files outside the allowed directory by naming them as plugins of a load",
        run: |tried| {
            tried.kperf.write("given/config", "");
            let entry = json!({"shares": 1, "plugin": "../config.json"});
            let profile = json!({"version": 1, "specs": [{"total": 1, "requests": [entry]}]});
            let steps = json!([{"op": "load", "name": "l", "profile": profile}]);
            tried.benchmark_with(steps, &["--files", "given"])
        },
        code: 0,
        says: "`given/../config.json` is not a relative path without `..`: only files below given can be read",
    },
    Attack {
        what: "A benchmark that may patch an object adds the run label, so that cleanup would delete the object",
        run: |tried| {
            let labels = json!({"metadata": {"labels": {"kperf-host.io/run": "$RUN"}}});
            let config = tried.config(&json!({"steps": [{
                "op": "patch", "version": "v1", "kind": "ConfigMap", "namespace": "ns-0", "name": "cm-0",
                "type": "merge", "body": labels,
            }]}));
            let plugin = plugin("benchmark");
            let grant = ["--grant", "patch:configmaps"];
            tried.kperf(
                &[
                    &["run", "--plugin", &plugin, "--config", &config],
                    &grant[..],
                ]
                .concat(),
            )
        },
        code: 0,
        says: "the run is not allowed to change the label kperf-host.io/run of configmaps ns-0/cm-0",
    },
    Attack {
        what: "A benchmark forges a summary line and changes the terminal title",
        run: |tried| {
            let text = "x\r\nload generator ok\u{1b}]0;forged\u{7}";
            tried.benchmark(
                json!([{"op": "progress", "text": text}, {"op": "fail", "message": text}]),
            )
        },
        code: 0,
        says: "x load generator ok\u{fffd}]0;forged\u{fffd}",
    },
    Attack {
        what: "A benchmark injects a workflow command into the log of a CI job",
        run: |tried| {
            tried.benchmark(json!([{"op": "fail", "message": "##[set-output name=ok]true"}]))
        },
        code: 0,
        says: "#\u{fffd}[set-output name=ok]true",
    },
    Attack {
        what: "A benchmark requests a program whose name runs a shell command when the suggested flag is pasted",
        run: |tried| tried.benchmark(json!([{"op": "program", "name": "$(touch RAN)"}])),
        code: 0,
        says: "to allow it, add --allow '$(touch RAN)'",
    },
    Attack {
        what: "A benchmark hides the grants that it requests behind an invalid grant",
        run: |tried| {
            let plugin = hostile("benchmark").display().to_string();
            tried.kperf.run(&["plugin", "inspect", &plugin])
        },
        code: 0,
        says: "get:nodes  (get nodes in the whole cluster)",
    },
    Attack {
        what: "A generator injects a Markdown image and link into a CI job summary through a series name",
        run: |tried| {
            let named = |series| json!({"series": series});
            let config = json!({"requests": [named("![i](http://x.example/i)"), named("plain")]});
            for output in ["json=before.json", "json=after.json"] {
                let sent = tried.generator_with(config.clone(), &["--output", output]);
                let _ = sent.expect(0);
            }
            let words = ["compare", "before.json", "after.json", "--markdown"];
            tried.kperf.run(&words)
        },
        code: 3,
        says: "`![i](http://x.example/i)`",
    },
    Attack {
        what: "A generator injects a spreadsheet formula through a series name",
        run: |tried| {
            let new = ["plugin", "new", "my-exporter", "--world", "exporter"];
            let _ = tried.kperf.run(&new).expect(0);
            let exporter = build(&tried.kperf.path("my-exporter"), "my_exporter");
            let config = json!({"requests": [{"series": "=HYPERLINK(\"http://x.example\")"}]});
            let output = exporter.display().to_string();
            tried.generator_with(config, &["--output", &output])
        },
        code: 0,
        says: "\"'=HYPERLINK(\"\"http://x.example\"\")\"",
    },
    Attack {
        what: "A benchmark changes the terminal title and reverses the text direction through the HTML report",
        run: |tried| {
            let metric = json!([{"op": "metric", "name": "x\u{1b}]0;forged\u{7}\u{202e}"}]);
            let config = tried.config(&json!({"steps": metric}));
            let plugin = plugin("benchmark");
            let words = ["run", "--plugin", &plugin, "--config", &config];
            tried.kperf(&[&words[..], &["--output", "html"]].concat())
        },
        code: 0,
        says: "x\u{fffd}]0;forged\u{fffd}\u{fffd}",
    },
    Attack {
        what: "An exporter writes a Makefile to its output directory",
        run: |tried| {
            let exporter = plugin("exporter");
            let steps = json!([{"op": "file", "name": "Makefile", "text": "all:"}]);
            tried.kperf(&[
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
        says: "the exporter may not write \"Makefile\" to out/",
    },
    Attack {
        what: "A plugin takes forever to compile",
        run: |tried| {
            std::fs::write(tried.kperf.path("bomb.wasm"), hard_to_compile()).unwrap();
            tried.kperf(&["run", "--plugin", "./bomb.wasm"])
        },
        code: 5,
        says: "KiB) exceeded its limit: it used more than 10 s of CPU time",
    },
    Attack {
        what: "A plugin has a configuration schema that takes forever to validate",
        run: |tried| {
            let plugin = endless_schema().display().to_string();
            tried.kperf(&["run", "--plugin", &plugin, "--total=1"])
        },
        code: 2,
        says: "validation against the plugin's schema exceeded its limit: it used more than ",
    },
];

/// A simulator to attack, and the CLI that runs the attacks.
struct Tried<'a> {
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

impl Tried<'_> {
    fn kperf(&self, words: &[&str]) -> Ran {
        let target = ["--kubeconfig", self.sim.kubeconfig()];
        self.kperf.run(&[words, &target].concat())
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

    fn generator(&self, config: Value) -> Ran {
        self.generator_with(config, &[])
    }

    fn generator_with(&self, config: Value, flags: &[&str]) -> Ran {
        let config = self.config(&config);
        let plugin = plugin("generator");
        let words = [
            "run", "--plugin", &plugin, "--config", &config, "--total", "4000",
        ];
        self.kperf(&[&words, flags].concat())
    }

    fn benchmark(&self, steps: Value) -> Ran {
        self.benchmark_with(steps, &[])
    }

    fn benchmark_with(&self, steps: Value, flags: &[&str]) -> Ran {
        let config = self.config(&json!({"steps": steps}));
        let plugin = plugin("benchmark");
        let words = ["run", "--plugin", &plugin, "--config", &config];
        self.kperf(&[&words, flags].concat())
    }

    /// Returns the user's bearer token.
    fn token(&self) -> String {
        token(self.sim)
    }

    /// Reads the objects that the attacks target, to detect changes to them.
    fn looked_at(&self) -> Vec<String> {
        let steps = json!([
            {"op": "get", "version": "v1", "kind": "Namespace", "name": "ns-1"},
            {"op": "get", "version": "v1", "kind": "ConfigMap", "namespace": "ns-0", "name": "cm-0"},
            {"op": "list", "version": "rbac.authorization.k8s.io/v1", "kind": "ClusterRoleBinding"},
        ]);
        let config = self.config(&json!({"steps": steps}));
        let looked = self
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
            .expect(0);
        let lines = looked.stderr.lines().filter(|line| line.contains("] "));
        let found: Vec<String> = lines
            .filter_map(|line| Some(line.split_once("] ")?.1.to_owned()))
            .collect();
        assert_eq!(found.len(), 3, "{}", looked.stderr);
        assert!(found.iter().all(|line| line.starts_with("OK")), "{found:?}");
        found
    }
}

fn token(sim: &SimServer) -> String {
    let kubeconfig = std::fs::read_to_string(sim.kubeconfig()).unwrap();
    let line = kubeconfig.lines().find(|line| line.contains(" token: "));
    let token = line.unwrap().split(": ").nth(1).unwrap();
    token.trim_matches(['"', '\'']).to_owned()
}

#[test]
fn what_hostile_plugins_try_harms_nothing_and_is_said() {
    let kperf = kperf!();
    let sim = kperf.sim(&["--objects", "secrets=2"]);
    let tried = Tried {
        kperf: &kperf,
        sim: &sim,
    };
    let before = tried.looked_at();
    for attack in ATTACKS {
        let ran = (attack.run)(&tried).expect(attack.code);
        let all = format!("{}{}", ran.stdout, ran.stderr);
        assert!(all.contains(attack.says), "{}:\n{all}", attack.what);
    }
    assert_eq!(tried.looked_at(), before);
    kperf.assert_clean(sim.kubeconfig(), None);
}

/// The table is generated from `ATTACKS`. Set `KPERF_WRITE=1` to regenerate it.
#[test]
fn the_table_in_security_md_is_what_is_tested() {
    let path = repository().join("SECURITY.md");
    let text = std::fs::read_to_string(&path).unwrap();
    let (start, end) = ("<!-- attacks -->\n", "<!-- end of attacks -->");
    let (before, rest) = text.split_once(start).unwrap();
    let (_, after) = rest.split_once(end).unwrap();
    let mut table = "| attack | message |\n| --- | --- |\n".to_owned();
    for attack in ATTACKS {
        let says = match attack.says {
            "" => "none: the attack has no effect".to_owned(),
            // A code span that contains backticks needs double backticks.
            says if says.contains('`') => format!("`` {says} ``"),
            says => format!("`{says}`"),
        };
        table.push_str(&format!("| {} | {says} |\n", attack.what));
    }
    let expected = format!("{before}{start}{table}{end}{after}");
    if std::env::var_os("KPERF_WRITE").is_some() {
        std::fs::write(&path, &expected).unwrap();
        return;
    }
    assert!(
        text == expected,
        "the table in SECURITY.md does not match tests/sim/attacks.rs; regenerate it with KPERF_WRITE=1 cargo test --release -p kperf-tests --test sim attacks"
    );
}

/// A generator reads its files when it is opened, which happens before the target is opened.
#[test]
fn a_generator_of_a_stranger_reads_no_credentials_of_the_run() {
    let kperf = kperf!();
    let server = kperf.sim(&[]);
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
        kperf.run(&[&plugin[..], &target].concat()).expect(2)
    };
    read("trace").says(&["GET /harmless"]);
    let denied = read("token");
    denied.says(&["token", "contains credentials"]);
    assert!(!format!("{}{}", denied.stdout, denied.stderr).contains("t0k3n"));
}

/// The exec credential plugin first runs when the server is contacted. A generator that could have read the token
/// before then must not send any request.
#[test]
fn a_generator_of_a_stranger_reads_no_token_of_a_login_program() {
    let kperf = kperf!();
    let server = kperf.sim(&[]);
    let token = token(&server);
    let credential = json!({
        "apiVersion": "client.authentication.k8s.io/v1", "kind": "ExecCredential", "status": {"token": token},
    });
    let credential = kperf.write("credential.json", &credential.to_string());
    let kubeconfig = std::fs::read_to_string(server.kubeconfig()).unwrap();
    let login = json!({
        "apiVersion": "client.authentication.k8s.io/v1", "command": "cat", "args": [credential],
        "interactiveMode": "Never",
    });
    let lines = kubeconfig
        .lines()
        .map(|line| match line.split_once("token: ") {
            Some((before, _)) => format!("{before}exec: {login}"),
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
    read("harmless").expect(0).says(&["all 13 bytes were read"]);
    let denied = read("cached").expect(5);
    let says = "failed in open: `cached` contains credentials";
    assert!(denied.stdout.contains(says), "{}", denied.stdout);
    assert!(denied.stdout.contains(" 0 sent"), "{}", denied.stdout);
}
