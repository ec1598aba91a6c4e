//! A benchmark can read only the files that the user allows, and never credentials.

use kperf_tests::{kperf, plugin::scripted};

#[test]
fn a_stranger_reads_only_what_the_user_chose() {
    let kperf = kperf!();
    let server = kperf.sim(&[]);
    let component = scripted("benchmark");
    let component = component.to_str().unwrap();
    let steps = ["templates/pod.yaml", "kubeconfig", "../sim.kubeconfig"]
        .map(|path| format!("  - {{op: file, path: {path}}}\n"))
        .concat();
    kperf.write("work/config.yaml", &format!("steps:\n{steps}"));
    kperf.write("work/templates/pod.yaml", "kind: Pod");
    std::fs::copy(server.kubeconfig(), kperf.path("work/kubeconfig")).unwrap();
    let run = |more: &[&str]| {
        let target = ["--config", "work/config.yaml", "--kubeconfig"];
        let arguments = [target.as_slice(), &[server.kubeconfig()], more].concat();
        let commands = [&["run", "--plugin", component][..], &["bench", component]];
        commands.map(|command| kperf.run(&[command, &arguments].concat()).expect(0))
    };
    for ran in run(&[]) {
        ran.says(&[
            "`templates/pod.yaml` may not be read",
            "`kubeconfig` may not be read",
            "--files DIR",
        ]);
    }
    for ran in run(&["--files", "work"]) {
        ran.says(&[
            "[file] OK kind: Pod",
            "`kubeconfig` contains credentials",
            "`../sim.kubeconfig` is not a relative path",
        ]);
    }
}
