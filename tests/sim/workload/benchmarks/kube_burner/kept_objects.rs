//! An explicit `gc: false` keeps the objects, and a job's `cleanup` deletes those of earlier runs.

use serde_json::{Value, json};

use super::Fixture;

const MAPS: &str = "/api/v1/configmaps";

fn config(job: &str, iterations: u64) -> Value {
    let job = json!({
        "name": job, "namespace": job, "jobIterations": iterations, "objects": [{"objectTemplate": "cm.yml"}],
    });
    json!({"global": {"gc": false}, "jobs": [job]})
}

#[test]
fn experiment_and_cleanup_flag_override_gc() {
    let fixture = Fixture::new(&[]);
    for flag in ["--repeat=1", "--cleanup"] {
        let _ = fixture.run(config("a", 1), &[flag]).assert_exit_code(0);
        assert_eq!(fixture.object_names(MAPS), [""; 0], "{flag}");
    }
}

#[test]
fn cleanup_deletes_the_kept_objects_of_its_job_with_consent() {
    let fixture = Fixture::new(&[]);
    fixture
        .run(config("a", 2), &["--dry-run"])
        .assert_exit_code(0)
        .assert_stderr_contains(&["cleanup: skipped"]);
    for (job, iterations) in [("a", 2), ("other", 1)] {
        let _ = fixture
            .run(config(job, iterations), &[])
            .assert_exit_code(0);
    }
    assert_eq!(fixture.object_names(MAPS).len(), 3);

    fixture
        .run(config("a", 1), &[])
        .assert_exit_code(2)
        .assert_stderr_contains(&["--yes"]);
    assert_eq!(fixture.object_names(MAPS).len(), 3);

    let mut without_cleanup = config("a", 1);
    without_cleanup["jobs"][0]["namespace"] = "b".into();
    without_cleanup["jobs"][0]["cleanup"] = false.into();
    let _ = fixture.run(without_cleanup, &[]).assert_exit_code(0);
    assert_eq!(fixture.object_names(MAPS).len(), 4);

    let _ = fixture.run(config("a", 1), &["--yes"]).assert_exit_code(0);
    assert_eq!(
        fixture.object_names("/api/v1/namespaces"),
        ["a-0", "other-0"]
    );
    assert_eq!(fixture.object_names(MAPS).len(), 2);
}
