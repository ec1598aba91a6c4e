use super::*;

#[test]
fn names_runs_by_path_relative_to_common_directory() {
    for (files, expected) in [
        (
            ["before/1.json", "after/1.json.gz"],
            ["before/1", "after/1"],
        ),
        (
            ["/tmp/a/old/1.json", "/tmp/a/new/1.json"],
            ["old/1", "new/1"],
        ),
        (["runs/old.json", "runs/new.json"], ["old", "new"]),
        (["old.json", "/tmp/new"], ["old", "/tmp/new"]),
        (["/tmp/old.json", "new.json"], ["tmp/old", "new"]),
    ] {
        let files = files.map(PathBuf::from);
        let directory = common_directory(files.iter());
        assert_eq!(
            files.each_ref().map(|file| display_name(file, &directory)),
            expected
        );
    }
}
