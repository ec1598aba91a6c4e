//! Checks that the commands in the documentation are valid and that its links resolve.

use std::{
    fs,
    path::{Path, PathBuf},
};

use kperf_tests::kperf;

/// Reads the pages in `docs/` and all READMEs, except those of test data and `plugin new` templates.
fn read_pages() -> Vec<(PathBuf, String)> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("..")
        .canonicalize()
        .unwrap();
    let mut pending = vec![root.clone()];
    let mut pages = Vec::new();
    while let Some(directory) = pending.pop() {
        for entry in fs::read_dir(&directory).unwrap() {
            let path = entry.unwrap().path();
            let name = path.file_name().unwrap().to_str().unwrap().to_owned();
            let is_skipped = name.starts_with('.')
                || ["target", "template", "node_modules", "samples"].contains(&&*name);
            if path.is_dir() && !is_skipped {
                pending.push(path);
            } else if name == "README.md" || path.starts_with(root.join("docs")) {
                let text = fs::read_to_string(&path).unwrap();
                pages.push((path, text));
            }
        }
    }
    assert!(pages.len() > 8, "{pages:?}");
    pages
}

/// Extracts the commands from a page, without `#` comments. A line may contain several commands.
fn extract_commands(text: &str) -> Vec<String> {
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
fn documented_commands_are_valid() {
    let kperf = kperf!();
    let (mut count, mut failures) = (0, Vec::new());
    for (path, text) in read_pages() {
        for command in extract_commands(&text) {
            let args = shlex::split(&command).unwrap_or_else(|| panic!("{command}"));
            let args: Vec<&str> = args.iter().skip(1).map(String::as_str).collect();
            // After `--`, `--help` would be treated as a file name.
            let separator = args.iter().position(|arg| *arg == "--");
            let (before, after) = args.split_at(separator.unwrap_or(args.len()));
            let output = kperf.run(&[before, &["--help"], after].concat());
            if output.code != Some(0) {
                failures.push(format!("{}: {command}\n{}", path.display(), output.stderr));
            }
            count += 1;
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    assert!(count > 40, "{count}");
}

#[test]
fn documentation_links_resolve() {
    for (path, text) in read_pages() {
        // Every second part is a code block.
        let prose: String = text.split("```").step_by(2).collect();
        for link in prose.split("](").skip(1) {
            let target = link.split([')', '#']).next().unwrap();
            let is_url_or_anchor = target.contains("://") || target.is_empty();
            let file = path.parent().unwrap().join(target);
            assert!(
                is_url_or_anchor || file.exists(),
                "{}: broken link to {target}",
                path.display()
            );
        }
    }
}
