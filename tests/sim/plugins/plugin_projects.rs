//! `plugin update-sdk`, on a project in every language. `.ci/languages` builds the projects.

use std::fs;

use kperf_tests::kperf;

#[test]
fn update_sdk_restores_copies_and_keeps_own_files() {
    let kperf = kperf!();
    for (language, world, own_file, copies) in [
        (
            "rust",
            "tool",
            "src/lib.rs",
            ["kperf-sdk/src/lib.rs", "kperf-sdk/Cargo.toml"],
        ),
        (
            "c",
            "generator",
            "plugin.c",
            ["generator.h", "wit/generator.world"],
        ),
        (
            "go",
            "exporter",
            "main.go",
            [
                "wit_exports/wit_exports.go",
                "kperf_report_sink/wit_bindings.go",
            ],
        ),
        (
            "javascript",
            "benchmark",
            "plugin.js",
            ["kperf-sdk.js", "wit.d.ts"],
        ),
        (
            "python",
            "generator",
            "plugin.py",
            ["kperf_sdk.py", "wit/worlds.wit"],
        ),
    ] {
        let name = format!("my-{language}");
        let new = [
            "plugin",
            "new",
            &name,
            "--language",
            language,
            "--world",
            world,
        ];
        let _ = kperf.run(&new).assert_exit_code(0);
        let path = |file: &str| kperf.path(&name).join(file);
        let read = |file: &str| fs::read(path(file)).unwrap();
        let originals = copies.map(read);
        for file in copies.into_iter().chain([own_file]) {
            fs::write(path(file), "edited").unwrap();
        }

        let _ = kperf
            .run(&["plugin", "update-sdk", &name])
            .assert_exit_code(0);
        assert!(copies.map(read) == originals, "{language}");
        assert_eq!(read(own_file), b"edited", "{language}");
    }
}

#[test]
fn update_sdk_rejects_other_directories() {
    let kperf = kperf!();
    kperf.write("plugin.py", "");
    kperf
        .run(&["plugin", "update-sdk"])
        .assert_exit_code(2)
        .assert_stderr_contains(&["not a plugin project"]);
    assert!(!kperf.path("wit").exists());
}
