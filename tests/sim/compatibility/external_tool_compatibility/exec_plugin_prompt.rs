//! As in client-go, the standard error of an exec credential plugin is passed on in every `interactiveMode`.

use kperf_tests::kperf;
use serde_json::json;

/// Prints a login code, and then waits for the file `result`, which holds its exit code.
const LOGIN: &str = "echo 'enter the code ABCD' >&2; until [ -s result ]; do sleep 0.05; done; \
    echo 'the login has ended' >&2; cat credential.json; exit $(cat result)";

#[test]
fn shows_the_login_code_while_the_plugin_waits() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--objects=nodes=2,pods=0"]);
    let kubeconfig = std::fs::read_to_string(sim.kubeconfig()).unwrap();
    let mut lines = kubeconfig.lines();
    let (_, token) = lines.find_map(|line| line.split_once("token: ")).unwrap();
    let api_version = "client.authentication.k8s.io/v1";
    let credential = json!({"apiVersion": api_version, "kind": "ExecCredential", "status": {"token": token.trim_matches('"')}});
    kperf.write("credential.json", &credential.to_string());
    for (mode, plugin_exit_code, exit_code) in [("Never", "0", 0), ("IfAvailable", "1", 4)] {
        let exec = json!({"apiVersion": api_version, "command": "sh", "args": ["-c", LOGIN], "interactiveMode": mode});
        let login = kubeconfig.replace(&format!("token: {token}"), &format!("exec: {exec}"));
        kperf.write("login.yaml", &login);
        kperf.write("result", "");
        let command = "run --plugin=stale_get --total=5 --kubeconfig=login.yaml";
        let mut run = kperf.start(&Vec::from_iter(command.split(' ')));
        run.wait_for_stderr("enter the code ABCD");
        kperf.write("result", plugin_exit_code);
        let output = run.wait().assert_exit_code(exit_code);
        let is_quoted = output.stderr.contains("ABCD the login has ended");
        assert_eq!(is_quoted, exit_code != 0, "{output:?}");
    }
}
