//! A run changes existing objects only after an answer on the terminal, or with `--yes`.

use std::{
    fs::File,
    io::{Read as _, Write as _},
    process::Stdio,
    sync::{Arc, Mutex},
};

use kperf_tests::{
    ChildProcess, ClusterCli, eventually, foreign_object_checks::Neighbours, kperf,
    plugin_build::scripted,
};
use nix::pty::openpty;
use serde_json::{Value, json};

use super::{DELETE_JOB, Production};

const QUESTION: &str = "[y/N]";

/// A command whose standard input and standard error are a pseudo-terminal.
struct TerminalRun {
    program: ChildProcess,
    keyboard: File,
    screen: Arc<Mutex<Vec<u8>>>,
}

impl TerminalRun {
    fn start(production: &Production, command_line: &str) -> Self {
        let terminal = openpty(None, None).unwrap();
        let mut command = production.command(command_line);
        command
            .stdin(terminal.slave.try_clone().unwrap())
            .stdout(Stdio::piped())
            .stderr(terminal.slave);
        let screen = Arc::<Mutex<Vec<u8>>>::default();
        let keyboard = File::from(terminal.master);
        let (mut display, shared) = (keyboard.try_clone().unwrap(), Arc::clone(&screen));
        std::thread::spawn(move || {
            let mut buffer = [0; 4096];
            while let Ok(length @ 1..) = display.read(&mut buffer) {
                shared.lock().unwrap().extend(&buffer[..length]);
            }
        });
        Self {
            program: ChildProcess::spawn(command),
            keyboard,
            screen,
        }
    }

    /// Waits until the screen contains `text`, and returns the screen.
    fn wait_for(&self, text: &str) -> String {
        eventually(text, || {
            let screen = String::from_utf8_lossy(&self.screen.lock().unwrap()).into_owned();
            if screen.contains(text) {
                Ok(screen)
            } else {
                Err(screen)
            }
        })
    }

    fn answer(&mut self, line: &str) {
        self.wait_for(QUESTION);
        writeln!(self.keyboard, "{line}").unwrap();
    }
}

impl Production {
    /// Has every ConfigMap that `put.yaml` replaces.
    fn with_all_settings() -> Self {
        let production = Self::new();
        for index in [0, 1, 2, 4, 5, 6, 8, 9] {
            production.create_config_map(&format!("settings-{index}"), "shop");
        }
        production
    }

    fn has_config_map(&self, name: &str) -> bool {
        let path = format!("/api/v1/namespaces/shop/configmaps/{name}");
        self.client.get(&path).unwrap().error_for_status().is_ok()
    }

    fn update_count(&self) -> usize {
        let events = self.audit_events();
        events
            .iter()
            .filter(|event| event["verb"] == "update")
            .count()
    }

    fn write_profile(&self, name: &str, entry: &Value) {
        let profile = json!({"version": 1, "specs": [{"total": 2, "requests": [entry]}]});
        self.kperf.write(name, &profile.to_string());
    }
}

#[test]
fn every_kind_of_run_is_rejected_before_its_first_write() {
    let production = Production::new();
    let neighbours = Neighbours::create(ClusterCli {
        kperf: &production.kperf,
        kubeconfig: production.server.kubeconfig(),
    });
    let before = production.write_count();
    neighbours.assert_foreign_changes_are_rejected();
    assert_eq!(production.write_count(), before);
    neighbours.assert_names_in_use_are_spared();
}

#[test]
fn changes_to_own_objects_need_no_consent() {
    let kperf = kperf!();
    let server = kperf.start_sim(&[]);
    let cli = ClusterCli {
        kperf: &kperf,
        kubeconfig: server.kubeconfig(),
    };
    Neighbours::create(cli).assert_short_runs_need_no_consent();
}

#[test]
fn declining_or_interrupting_leaves_cluster_and_reports_unchanged() {
    let production = Production::new();
    let earlier = production.kperf.write("report.json", "earlier");
    let before = production.write_count();
    for (answer, exit_code) in [(Some("n"), 2), (Some(""), 2), (None, 130)] {
        let mut run = TerminalRun::start(&production, "run put.yaml --output json=report.json");
        let screen = run.wait_for(QUESTION);
        assert!(
            screen.contains("modify configmaps shop/settings-3"),
            "{screen}"
        );
        assert!(!screen.contains("settings-15"), "{screen}");
        match answer {
            Some(line) => run.answer(line),
            None => run.program.interrupt(),
        }
        let _ = run.program.wait().assert_exit_code(exit_code);
    }
    assert_eq!(production.write_count(), before);
    assert_eq!(std::fs::read_to_string(earlier).unwrap(), "earlier");
}

#[test]
fn benchmark_deletes_existing_objects_after_answer() {
    let production = Production::new();
    let mut run = TerminalRun::start(&production, "run delete.yml --kubeconfig prod.yaml");
    run.answer("y");
    let _ = run.program.wait().assert_exit_code(0);
    assert!(!production.has_config_map("settings-3"));
    assert!(production.has_config_map("settings-15"));
}

#[test]
fn experiment_asks_once() {
    for commands in ["", "--before true"] {
        let production = Production::with_all_settings();
        let command_line = format!("run put.yaml --vary conns=1,2 --repeat 1 {commands}");
        let mut run = TerminalRun::start(&production, &command_line);
        run.answer("yes");
        let screen = run.wait_for("the reports are in");
        let _ = run.program.wait().assert_exit_code(0);
        assert_eq!(screen.matches(QUESTION).count(), 1, "{screen}");
        assert_eq!(production.update_count(), 80);
    }
}

#[test]
fn experiment_with_commands_ends_without_consent() {
    let production = Production::new();
    let output = production.run("run put.yaml --repeat 2 --before true");
    let output = output.assert_exit_code(2);
    assert!(!output.stderr.contains("run 2 of 2"), "{output:?}");
    assert_eq!(production.update_count(), 0);
}

#[test]
fn yes_flag_and_kperf_commands_do_not_ask() {
    let production = Production::with_all_settings();
    for (command_line, updates) in [
        ("run put.yaml --yes", 40),
        ("runner run --config put.yaml", 40),
        ("rg run --local 2 --runnergroup group.yaml", 80),
    ] {
        let before = production.update_count();
        let _ = production.run(command_line).assert_exit_code(0);
        assert_eq!(
            production.update_count() - before,
            updates,
            "{command_line}"
        );
    }
}

#[test]
fn test_data_needs_no_consent() {
    let production = Production::new();
    let added = production.run("data configmap add load --namespace shop --total 2");
    let _ = added.assert_exit_code(0);
    let path = "/api/v1/namespaces/shop/configmaps/runkperf-cm-load-0";
    let patch = json!({"method": "PATCH", "path": path, "body": {"data": {"a": "b"}}});
    production.write_profile("patch.yaml", &json!({"request": patch}));
    let _ = production.run("run patch.yaml").assert_exit_code(0);
    let job = DELETE_JOB.replace("app: shop", "app: runkperf");
    production.kperf.write("delete.yml", &job);
    let _ = production.run("run delete.yml").assert_exit_code(0);
    assert!(!production.has_config_map("runkperf-cm-load-0"));
}

#[test]
fn names_from_responses_need_consent_outside_own_namespace() {
    let production = Production::new();
    let maps = "/api/v1/namespaces/$namespace/configmaps";
    let steps = json!([
        {"method": "POST", "path": maps, "body": {"metadata": {"generateName": "map-"}}},
        {"method": "GET", "path": maps, "capture": {"first": "/items/0/metadata/name"}},
        {"method": "PATCH", "path": format!("{maps}/$first"), "body": {"data": {"a": "b"}}},
    ]);
    production.write_profile("first.yaml", &json!({"name": "first", "steps": steps}));
    let before = production.write_count();
    production
        .run("run first.yaml --namespace shop")
        .assert_exit_code(2)
        .assert_stderr_contains(&["cannot determine which existing objects", "add --yes"]);
    assert_eq!(production.write_count(), before);
    let _ = production.run("run first.yaml").assert_exit_code(0);
}

#[test]
fn load_examples_need_no_consent_in_existing_namespace() {
    let production = Production::new();
    for name in ["load", "workflow"] {
        let _ = production.run(&format!("new {name}")).assert_exit_code(0);
        let output = production.run(&format!("run {name}.yaml --namespace shop --duration 1s"));
        // The latency thresholds depend on the speed of the machine.
        assert!(matches!(output.code, Some(0 | 3)), "{output:?}");
    }
}

/// A simulated response fails the check, so the preview knows the last step only from its template.
#[test]
fn step_after_check_needs_consent_unless_its_iteration_created_the_object() {
    let production = Production::new();
    let maps = "/api/v1/namespaces/$namespace/configmaps";
    let secrets = "/api/v1/namespaces/$namespace/secrets";
    for (variable, target, exit_code) in [
        ("other", format!("{maps}/$own"), 0),
        ("other", format!("{maps}/$other"), 2),
        ("own", format!("{maps}/$own"), 2),
        ("other", format!("{secrets}/$own"), 2),
    ] {
        let steps = json!([
            {
                "method": "POST", "path": maps, "body": {"metadata": {"generateName": "map-"}},
                "capture": {"own": "/metadata/name"},
            },
            {
                "method": "GET", "path": format!("{maps}/settings-3"),
                "capture": {variable: "/metadata/name", "app": "/metadata/labels/app"},
                "check": {"app": {"equals": "shop"}},
            },
            {"method": "DELETE", "path": target},
        ]);
        production.write_profile("steps.yaml", &json!({"name": "life", "steps": steps}));
        let output = production.run("run steps.yaml --namespace shop");
        let output = output.assert_exit_code(exit_code);
        assert_eq!(
            output.stderr.contains("add --yes"),
            exit_code == 2,
            "{output:?}"
        );
        assert!(production.has_config_map("settings-3"));
    }
}

#[test]
fn existing_object_of_setup_is_reported_instead_of_consent() {
    let production = Production::new();
    production.create_config_map("map-30", "shop");
    let _ = production.run("new load").assert_exit_code(0);
    let before = production.write_count();
    let output = production.run("run load.yaml --namespace shop");
    assert!(!output.stderr.contains("--yes"), "{output:?}");
    output
        .assert_exit_code(2)
        .assert_stderr_contains(&["set-up already exist", "ConfigMap shop/map-30"]);
    assert_eq!(production.write_count(), before);
}

#[test]
fn benchmark_spares_object_that_appears_after_preview() {
    let production = Production::new();
    let [started, created] = ["started", "created"].map(|name| production.kperf.path(name));
    let wait = format!("touch {started:?}; until [ -e {created:?} ]; do sleep 0.1; done");
    let hooks = json!([{"cmd": ["sh", "-c", wait], "when": "beforeJobExecution"}]);
    let job = DELETE_JOB.replace("app: shop", "app: late");
    production
        .kperf
        .write("delete.yml", &format!("{job}    hooks: {hooks}\n"));
    let mut run = ChildProcess::start(production.command("run delete.yml --allow sh"));
    eventually("the hook", || {
        std::fs::metadata(&started).map_err(|error| error.to_string())
    });
    production.create_config_map("late", "late");
    production.kperf.write("created", "");
    let output = run.wait().assert_exit_code(2);
    assert!(
        output
            .text()
            .contains("did not create configmaps shop/late"),
        "{output:?}"
    );
    assert!(production.has_config_map("late"));
}

#[test]
fn undeclared_load_of_third_party_benchmark_needs_consent() {
    let production = Production::new();
    let path = "/api/v1/namespaces/shop/configmaps/settings-3";
    let requests = json!([{"request": {"method": "DELETE", "path": path}}]);
    let profile = json!({"version": 1, "specs": [{"total": 1, "requests": requests}]});
    let steps = json!({"steps": [{"op": "load", "name": "purge", "profile": profile}]});
    production.kperf.write("steps.json", &steps.to_string());
    let command_line = format!(
        "run --plugin {} --config steps.json --grant delete:configmaps@shop",
        scripted("benchmark").display()
    );
    production
        .run(&command_line)
        .assert_stderr_contains(&["load `purge` would change configmaps shop/settings-3"]);
    assert!(production.has_config_map("settings-3"));
    let output = production.run(&format!("{command_line} --yes"));
    assert!(!production.has_config_map("settings-3"), "{output:?}");
}

#[test]
fn workload_that_would_adopt_existing_pod_needs_consent() {
    let production = Production::new();
    let pod = |app: &str| {
        let spec = json!({"containers": [{"name": "app", "image": "app"}]});
        json!({"metadata": {"name": "bare", "labels": {"app": app}}, "spec": spec})
    };
    production.create("/api/v1/namespaces/shop/pods", &pod("web"));
    let replica_set = |name: &str, app: &str| {
        let spec =
            json!({"replicas": 0, "selector": {"matchLabels": {"app": app}}, "template": pod(app)});
        json!({"apiVersion": "apps/v1", "kind": "ReplicaSet", "metadata": {"name": name}, "spec": spec})
    };
    let clusterloader2 = json!({
        "name": "sets", "tuningSets": [{"name": "steady", "qpsLoad": {"qps": 20}}],
        "steps": [{"name": "create", "phases": [{
            "namespaceList": ["shop"], "replicasPerNamespace": 1, "tuningSet": "steady",
            "objectBundle": [{"basename": "set", "objectTemplatePath": "set.yaml"}],
        }]}],
    });
    production
        .kperf
        .write("sets.yaml", &clusterloader2.to_string());
    for (app, exit_code) in [("web", 2), ("other", 0)] {
        let creation = json!({"verb": "create", "manifest": replica_set("set-$unique", app)});
        production.write_profile("create.yaml", &json!({"request": creation}));
        production
            .kperf
            .write("set.yaml", &replica_set("{{.Name}}", app).to_string());
        for command_line in ["run create.yaml --namespace shop", "run sets.yaml"] {
            let output = production.run(command_line).assert_exit_code(exit_code);
            assert_eq!(
                output.text().contains("shop/bare"),
                exit_code == 2,
                "{output:?}"
            );
        }
    }
}

#[test]
fn simulator_replaces_only_its_own_kubeconfig() {
    let production = Production::new();
    let read = || std::fs::read_to_string(production.kperf.path("prod.yaml")).unwrap();
    let before = read();
    for file in ["prod.yaml", "put.yaml"] {
        production
            .run(&format!("sim --listen 127.0.0.1:0 --kubeconfig {file}"))
            .assert_exit_code(2)
            .assert_stderr_contains(&[file, "choose a new file"]);
    }
    assert_eq!(read(), before);
    let second = production.kperf.start_sim(&[]);
    let replaced = std::fs::read_to_string(&production.server.kubeconfig).unwrap();
    assert!(replaced.contains(&second.url), "{replaced}");
}
