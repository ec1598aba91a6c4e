//! What the manual says is there: its commands have these flags, and its links lead somewhere.

use std::{
    fs,
    path::{Path, PathBuf},
};

use kperf_tests::kperf;

/// The pages of `docs/`, and all READMEs but those of data and of what `plugin new` makes.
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

/// The commands of a text, without what is behind `#`; several may share a line.
fn commands(text: &str) -> Vec<String> {
    let joined = text.replace("\\\n", " ");
    let lines = joined.lines().filter_map(|line| line.strip_prefix("    "));
    lines
        .map(|line| line.trim_start().trim_start_matches("$ "))
        .filter(|line| line.starts_with("kperf-host "))
        // The flags of a benchmark from a file are in that file.
        .filter(|line| !line.contains("bench ./"))
        .map(|line| line.split(" #").next().unwrap())
        .flat_map(|line| line.split(" ; "))
        .map(|line| line.split(" > ").next().unwrap().trim().to_owned())
        .collect()
}

/// `--help` behind a command: its flags and their values are read, and nothing runs.
#[test]
fn every_command_is_one() {
    let kperf = kperf!();
    let (mut count, mut wrong) = (0, Vec::new());
    for (path, text) in pages() {
        for command in commands(&text) {
            let words = shlex::split(&command).unwrap_or_else(|| panic!("{command}"));
            let words: Vec<&str> = words.iter().skip(1).map(String::as_str).collect();
            // Behind `--` it would be the name of a file.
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
        // Every second part is a block of code.
        let prose: String = text.split("```").step_by(2).collect();
        for link in prose.split("](").skip(1) {
            let target = link.split([')', '#']).next().unwrap();
            let is_elsewhere = target.contains("://") || target.is_empty();
            let file = path.parent().unwrap().join(target);
            assert!(
                is_elsewhere || file.exists(),
                "{}: no {target}",
                path.display()
            );
        }
    }
}
