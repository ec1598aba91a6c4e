//! Checks that the commands in the documentation are valid and that its links resolve.

use std::{
    fs,
    path::{Path, PathBuf},
};

use kperf_tests::kperf;

/// Reads the pages in `docs/` and all READMEs, except those of test data and `plugin new` templates.
fn pages() -> Vec<(PathBuf, String)> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let mut open = vec![root.canonicalize().unwrap()];
    let mut found = Vec::new();
    while let Some(folder) = open.pop() {
        for entry in fs::read_dir(&folder).unwrap() {
            let path = entry.unwrap().path();
            let name = path.file_name().unwrap().to_str().unwrap().to_owned();
            let is_skipped = name.starts_with('.')
                || ["target", "template", "node_modules", "samples"].contains(&&*name);
            if path.is_dir() && !is_skipped {
                open.push(path);
            } else if name == "README.md" || path.parent().unwrap().ends_with("docs") {
                let text = fs::read_to_string(&path).unwrap();
                found.push((path, text));
            }
        }
    }
    assert!(found.len() > 8, "{found:?}");
    found
}

/// Extracts the commands from a page, without `#` comments. A line may contain several commands.
fn commands(text: &str) -> Vec<String> {
    let joined = text.replace("\\\n", " ");
    let lines = joined.lines().filter_map(|line| line.strip_prefix("    "));
    lines
        .map(|line| line.trim_start().trim_start_matches("$ "))
        .filter(|line| line.starts_with("kperf-host "))
        // The flags of a benchmark that is loaded from a file are defined in that file.
        .filter(|line| !line.contains("bench ./"))
        .map(|line| line.split(" #").next().unwrap())
        .flat_map(|line| line.split(" ; "))
        .map(|line| line.split(" > ").next().unwrap().trim().to_owned())
        .collect()
}

/// With `--help` appended, the flags and their values are parsed, but nothing runs.
#[test]
fn every_command_is_one() {
    let kperf = kperf!();
    let (mut count, mut wrong) = (0, Vec::new());
    for (path, text) in pages() {
        for command in commands(&text) {
            let words = shlex::split(&command).unwrap_or_else(|| panic!("{command}"));
            let words: Vec<&str> = words.iter().skip(1).map(String::as_str).collect();
            // After `--`, `--help` would be treated as a file name.
            let flags = words.iter().position(|word| *word == "--");
            let (before, after) = words.split_at(flags.unwrap_or(words.len()));
            let ran = kperf.run(&[before, &["--help"], after].concat());
            if ran.code != Some(0) {
                wrong.push(format!("{}: {command}\n{}", path.display(), ran.stderr));
            }
            count += 1;
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert!(count > 40, "{count}");
}

#[test]
fn every_link_leads_somewhere() {
    for (path, text) in pages() {
        // Every second part is a code block.
        let prose: String = text.split("```").step_by(2).collect();
        for link in prose.split("](").skip(1) {
            let target = link.split([')', '#']).next().unwrap();
            let is_elsewhere = target.contains("://") || target.is_empty();
            let file = path.parent().unwrap().join(target);
            assert!(
                is_elsewhere || file.exists(),
                "{}: broken link to {target}",
                path.display()
            );
        }
    }
}
