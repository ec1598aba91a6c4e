//! Checks that generated files in the repository are current. With `KPERF_BLESS=1`, rewrites them instead.

use std::fs;

use crate::repo_root;

/// The command that regenerates the reference.
pub const COMMAND: &str = "KPERF_BLESS=1 cargo test -p kperf-library-tests reference::";

const END_MARKER: &str = "<!-- END GENERATED -->";

/// Asserts that the file at `relative_path`, from the root of the repository, contains exactly `text`.
#[track_caller]
pub fn assert_current(relative_path: &str, text: &str) {
    let path = repo_root().join(relative_path);
    let committed = fs::read_to_string(&path).unwrap_or_default();
    if committed == text {
        return;
    }
    if std::env::var_os("KPERF_BLESS").is_some() {
        let directory = path.parent().expect("a file has a directory");
        fs::create_dir_all(directory).expect("cannot create the directory");
        fs::write(&path, text).expect("cannot write the file");
        return;
    }
    let equal_lines = committed
        .lines()
        .zip(text.lines())
        .take_while(|(old, new)| old == new)
        .count();
    panic!(
        "{relative_path} is out of date at line {}\n  committed: {}\n  generated: {}\nregenerate it with: {COMMAND}",
        equal_lines + 1,
        committed.lines().nth(equal_lines).unwrap_or_default(),
        text.lines().nth(equal_lines).unwrap_or_default(),
    );
}

/// Like [`assert_current`], for a Markdown page that also has hand-written text. Each section is a name and the text
/// that belongs between `<!-- BEGIN GENERATED name -->` and `<!-- END GENERATED -->`.
#[track_caller]
pub fn assert_sections_current(relative_path: &str, sections: &[(&str, String)]) {
    let page = fs::read_to_string(repo_root().join(relative_path)).expect("cannot read the page");
    let mut page = match page.split_once('\n') {
        Some((comment, rest)) if comment.starts_with("<!--") => rest.to_owned(),
        _ => page,
    };
    for (name, text) in sections {
        let begin_marker = format!("<!-- BEGIN GENERATED {name} -->");
        let parts = page
            .split_once(&begin_marker)
            .and_then(|(before, rest)| Some((before, rest.split_once(END_MARKER)?.1)));
        let Some((before, after)) = parts else {
            panic!("{relative_path} lacks {begin_marker} or its {END_MARKER}");
        };
        let text = text.trim_end();
        page = format!("{before}{begin_marker}\n\n{text}\n\n{END_MARKER}{after}");
    }
    let comment =
        format!("<!-- Do not edit the GENERATED sections. Regenerate them with: {COMMAND} -->");
    assert_current(relative_path, &format!("{comment}\n{page}"));
}
