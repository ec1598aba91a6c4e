//! Parses every documented command, and runs the commands of the user's manual.

use std::{
    path::Path,
    sync::Mutex,
    thread::{self, ScopedJoinHandle},
};

use kperf_tests::{kperf, repo_root};

use super::{
    page_parser::{Page, Step},
    shell_session::Session,
};

/// Commands mostly wait for their schedule, so more pages than cores can run at once.
const CONCURRENT_PAGES: usize = 3;

/// Pages for plugin authors and maintainers are excluded: their commands need compilers, registries and other tools.
fn is_user_manual(path: &Path) -> bool {
    let is_for_developers = path.starts_with("docs/plugins") || path.starts_with("docs/project");
    path == Path::new("README.md") || (path.starts_with("docs") && !is_for_developers)
}

/// Returns a description of each step that failed.
fn follow_page(page: &Page) -> Vec<String> {
    let steps = page.steps();
    if steps.is_empty() {
        return Vec::new();
    }
    let mut session = Session::new(kperf!());
    steps
        .iter()
        .filter_map(|step| session.perform(step).err())
        .map(|failure| format!("{}: {failure}", page.path.display()))
        .collect()
}

#[test]
fn user_manual_commands_run_successfully() {
    let pages = Page::read_all();
    let queue = Mutex::new(pages.iter().filter(|page| is_user_manual(&page.path)));
    let next_page = || queue.lock().unwrap().next();
    let failures: Vec<String> = thread::scope(|scope| {
        let workers: Vec<ScopedJoinHandle<'_, Vec<String>>> = (0..CONCURRENT_PAGES)
            .map(|_| {
                scope.spawn(|| {
                    std::iter::from_fn(next_page)
                        .flat_map(follow_page)
                        .collect()
                })
            })
            .collect();
        workers
            .into_iter()
            .flat_map(|worker| worker.join().unwrap())
            .collect()
    });
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}

/// With `--help` appended, the flags and their values are parsed, but nothing runs.
#[test]
fn documented_commands_are_valid() {
    let kperf = kperf!();
    let (mut count, mut failures) = (0, Vec::new());
    for page in Page::read_all() {
        for step in page.steps() {
            let Step::Run(command) = step else { continue };
            // The flags of a benchmark that is loaded from a file are defined in that file.
            if !command.script.starts_with("kperf-host ") || command.script.contains("bench ./") {
                continue;
            }
            let mut fail = |reason: &str| {
                failures.push(format!(
                    "{}: {}\n{reason}",
                    page.path.display(),
                    command.script
                ));
            };
            let words = command.words();
            let args: Vec<&str> = words
                .iter()
                .skip(1)
                .map(String::as_str)
                .take_while(|word| ![">", ">>", "|", ";"].contains(word))
                .collect();
            for arg in &args {
                if arg.starts_with("examples/") && !repo_root().join(arg).exists() {
                    fail(&format!("{arg} does not exist"));
                }
            }
            // After `--`, `--help` would be treated as a file name.
            let separator = args.iter().position(|arg| *arg == "--");
            let (before, after) = args.split_at(separator.unwrap_or(args.len()));
            let output = kperf.run(&[before, &["--help"], after].concat());
            if output.code != Some(0) {
                fail(&output.stderr);
            }
            count += 1;
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    assert!(count > 100, "{count}");
}
