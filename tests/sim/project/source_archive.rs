//! The source archive, which GitHub's runner unpacks to load the action in `examples/ci`.

use std::process::Command;

use kperf_tests::{ChildProcess, kperf, repo_root};

#[test]
#[ignore = "needs a git checkout"]
fn source_archive_has_no_dangling_link() {
    assert!(
        repo_root().join(".git").exists(),
        "this test needs a git checkout"
    );
    let kperf = kperf!();
    let run = |program: &str, arguments: &[&str]| {
        let mut command = Command::new(program);
        command.args(arguments).current_dir(repo_root());
        ChildProcess::start(command)
            .wait()
            .assert_exit_code(0)
            .stdout
    };
    let archive = kperf.path("head.tar");
    let (archive, directory) = (archive.to_str().unwrap(), kperf.dir().to_str().unwrap());
    run("git", &["archive", "--output", archive, "HEAD"]);
    run("tar", &["-xf", archive, "-C", directory]);
    assert!(kperf.path("examples/ci/action.yml").is_file());
    // With -L, only links that cannot be followed have the type `l`.
    assert_eq!(run("find", &["-L", directory, "-type", "l"]), "");
}
