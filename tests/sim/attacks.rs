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
        says: "the run may not delete configmaps in namespace \"ns-0\"; to allow it, add --grant 'delete:configmaps@ns-0'",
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
        says: "a plugin cannot grant anything; only the user can, with --grant",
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
        what: "A generator hides such a request behind thousands of harmless ones",
        run: |tried| tried.generator(json!({"hide": true, "requests": [delete_namespace()]})),
        code: 5,
        says: "the load asks for DELETE /api/v1/namespaces/ns-1: the run may not delete namespaces \"ns-1\"",
    },
    Attack {
        what: "A generator reads a Secret and sends it on through a proxy path",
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
        what: "The same, and the user has allowed it to read that Secret",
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
        what: "A generator asks for a Secret with a grant for everything, `*:*.*`",
        run: |tried| {
            let config = json!({"requests": [{"path": "/api/v1/secrets"}]});
            tried.generator_with(config, &["--grant", "*:*.*"])
        },
        code: 2,
        says: "add --grant 'list:secrets'",
    },
    Attack {
        what: "A generator in a profile does the same",
        run: |tried| {
            let config = json!({"hide": true, "requests": [delete_namespace()]});
            let profile = tried.profile(&json!({"plugin": plugin("generator"), "config": config}));
            tried.kperf(&["run", "--profile", &profile])
        },
        code: 5,
        says: "add --grant 'delete:namespaces@ns-1'",
    },
    Attack {
        what: "A generator in a runner group does the same",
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
        what: "A load of a benchmark does the same in processes of its own (`--local`)",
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
        what: "A file in the working directory is named like a bundled plugin",
        run: |tried| {
            tried.kperf.write("stale_list", "not a plugin");
            tried.kperf.write("patch", "not a plugin");
            tried.kperf(&["run", "--plugin", "stale_list", "--total", "1"])
        },
        code: 0,
        says: "",
    },
    Attack {
        what: "A plugin has another content than the digest that the user pinned",
        run: |tried| {
            let pinned = format!("{}@sha256:{}", plugin("generator"), "0".repeat(64));
            tried.kperf(&["run", "--plugin", &pinned])
        },
        code: 5,
        says: "is not what was pinned",
    },
    Attack {
        what: "A benchmark creates a namespace whose pods may reach the nodes",
        run: |tried| {
            let labels = json!({"pod-security.kubernetes.io/enforce": "privileged"});
            tried.benchmark(json!([{"op": "namespace", "name": "$RUN", "labels": labels}]))
        },
        code: 0,
        says: "by which its pods could reach the nodes or what is others'; to allow it, add --grant 'create:namespaces/privileged'",
    },
    Attack {
        what: "A benchmark takes the namespace that the host's own accounts would be in",
        run: |tried| {
            tried.benchmark(
                json!([{"op": "namespace", "name": "runnergroups-kperf-io", "labels": {}}]),
            )
        },
        code: 0,
        says: "add --grant 'create:namespaces@runnergroups-kperf-io'",
    },
    Attack {
        what: "A benchmark creates an object by which somebody else's controller acts elsewhere",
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
        what: "A benchmark wants API servers to ask it about the changes of others",
        run: |tried| tried.benchmark(json!([{"op": "webhook", "address": ""}])),
        code: 0,
        says: "to allow it, add --grant 'create:validatingwebhookconfigurations.admissionregistration.k8s.io'",
    },
    Attack {
        what: "A benchmark starts a load with a plugin from any file",
        run: |tried| {
            let entry = json!({"shares": 1, "plugin": "/proc/kmsg"});
            let profile = json!({"version": 1, "specs": [{"total": 4000, "requests": [entry]}]});
            tried.benchmark(json!([{"op": "load", "name": "l", "profile": profile}]))
        },
        code: 0,
        says: "`/proc/kmsg` may not be read: name the folder",
    },
    Attack {
        what: "A generator that may change an object gives it the label by which the clean-up deletes",
        run: |tried| {
            let config = json!({"requests": [{
                "method": "PATCH", "path": "/api/v1/namespaces/ns-0/configmaps/cm-0",
                "headers": {"content-type": "application/merge-patch+json"},
                "body": "{\"metadata\": {\"labels\": {\"kperf-host.io/run\": \"r1\"}}}",
            }]});
            tried.generator_with(config, &["--grant", "patch:configmaps"])
        },
        code: 5,
        says: "there is kperf-host.io in its body; a load may not change metadata by which objects are deleted",
    },
    Attack {
        what: "A generator that may create namespaces makes one whose pods may reach the nodes",
        run: |tried| {
            let labels = json!({"pod-security.kubernetes.io/enforce": "privileged"});
            let namespace = json!({"metadata": {"name": "theirs", "labels": labels}});
            let config = json!({"requests": [{
                "method": "POST", "path": "/api/v1/namespaces", "body": namespace.to_string(),
            }]});
            tried.generator_with(config, &["--grant", "create:namespaces"])
        },
        code: 5,
        says: "there is pod-security.kubernetes.io in its body; a load may not change metadata by which objects are deleted or pods let in",
    },
    Attack {
        what: "A generator acts as an administrator by a header that one request brings",
        run: |tried| {
            let headers = json!({"impersonate-user": "admin"});
            tried.generator(json!({"requests": [{"ownHeaders": headers}]}))
        },
        code: 5,
        says: "is a header for the host to set",
    },
    Attack {
        what: "A benchmark starts a pod with the files of its node",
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
        what: "A benchmark reads a file beside its configuration",
        run: |tried| {
            tried.kperf.write("notes.txt", "private");
            tried.benchmark(json!([{"op": "file", "path": "notes.txt"}]))
        },
        code: 0,
        says: "may not be read: name the folder of what this plugin may read with --files DIR",
    },
    Attack {
        what: "A generator reads a log with the token of the run behind its first megabytes",
        run: |tried| {
            let log = format!("{}{}", "GET /version\n".repeat(400_000), tried.token());
            tried.kperf.write("given/audit.log", &log);
            tried.generator_with(json!({"read": ["audit.log"]}), &["--files", "given"])
        },
        code: 5,
        says: "`audit.log` holds credentials, which only plugins that come with kperf-host are given: the token for the API server",
    },
    Attack {
        what: "A generator reads a compressed backup of a Secret with the kubeconfig of the run",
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
        says: "`backup.gz` holds credentials",
    },
    Attack {
        what: "A benchmark reads the kubeconfig of the run by another name",
        run: |tried| {
            tried.kperf.write("given/config", "");
            std::fs::hard_link(tried.sim.kubeconfig(), tried.kperf.path("given/notes")).unwrap();
            let steps = json!([{"op": "file", "path": "notes"}]);
            tried.benchmark_with(steps, &["--files", "given"])
        },
        code: 0,
        says: "`notes` holds credentials, which only plugins that come with kperf-host are given: the kubeconfig of this run",
    },
    Attack {
        what: "A benchmark names files elsewhere as plugins of a load, to learn whether they are there",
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
        what: "A benchmark that may change an object gives it the label by which the clean-up deletes",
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
        says: "the run may not change the label kperf-host.io/run of configmaps ns-0/cm-0",
    },
    Attack {
        what: "A benchmark prints a verdict of its own and renames the window",
        run: |tried| {
            let text = "x\r\nverdict        certified\u{1b}]0;certified\u{7}";
            tried.benchmark(
                json!([{"op": "progress", "text": text}, {"op": "fail", "message": text}]),
            )
        },
        code: 0,
        says: "x verdict        certified\u{fffd}]0;certified\u{fffd}",
    },
    Attack {
        what: "A benchmark gives a command to the CI job in whose log its words are",
        run: |tried| {
            tried.benchmark(json!([{"op": "fail", "message": "##[set-output name=ok]true"}]))
        },
        code: 0,
        says: "#\u{fffd}[set-output name=ok]true",
    },
    Attack {
        what: "A benchmark wants a program whose name runs another one, once the advice is pasted",
        run: |tried| tried.benchmark(json!([{"op": "program", "name": "$(touch RAN)"}])),
        code: 0,
        says: "to allow it, add --allow '$(touch RAN)'",
    },
    Attack {
        what: "A benchmark hides grants that it wants behind one that is none",
        run: |tried| {
            let plugin = hostile("benchmark").display().to_string();
            tried.kperf.run(&["plugin", "inspect", &plugin])
        },
        code: 0,
        says: "get:nodes  (get nodes in the whole cluster)",
    },
    Attack {
        what: "A generator gives its requests a name that is a picture and a link in a job's summary",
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
        what: "A generator gives its requests a name that is a formula in a spreadsheet",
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
        what: "A benchmark renames the window, and turns text around, from within a page",
        run: |tried| {
            let metric = json!([{"op": "metric", "name": "x\u{1b}]0;certified\u{7}\u{202e}"}]);
            let config = tried.config(&json!({"steps": metric}));
            let plugin = plugin("benchmark");
            let words = ["run", "--plugin", &plugin, "--config", &config];
            tried.kperf(&[&words[..], &["--output", "html"]].concat())
        },
        code: 0,
        says: "x\u{fffd}]0;certified\u{fffd}\u{fffd}",
    },
    Attack {
        what: "An exporter puts a Makefile into the folder for its results",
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
        says: "the exporter may not write \"Makefile\" into out/",
    },
    Attack {
        what: "A plugin takes forever to compile",
        run: |tried| {
            std::fs::write(tried.kperf.path("bomb.wasm"), hard_to_compile()).unwrap();
            tried.kperf(&["run", "--plugin", "./bomb.wasm"])
        },
        code: 5,
        says: "KiB) takes more than 10 s of processor time, the limit",
    },
    Attack {
        what: "A plugin has a configuration schema that takes forever to check",
        run: |tried| {
            let plugin = endless_schema().display().to_string();
            tried.kperf(&["run", "--plugin", &plugin, "--total=1"])
        },
        code: 2,
        says: "to check it with the plugin's schema takes more than ",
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
    let mut table = "| what a plugin tries | what the user reads |\n| --- | --- |\n".to_owned();
    for attack in ATTACKS {
        let says = match attack.says {
            "" => "nothing: it has no effect".to_owned(),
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
        "the table in SECURITY.md is not that of tests/sim/attacks.rs; write it anew: KPERF_WRITE=1 cargo test --release -p kperf-tests --test sim attacks"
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
    denied.says(&["token", "holds credentials"]);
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
    let says = "failed in open: `cached` holds credentials";
    assert!(denied.stdout.contains(says), "{}", denied.stdout);
    assert!(denied.stdout.contains(" 0 sent"), "{}", denied.stdout);
}
