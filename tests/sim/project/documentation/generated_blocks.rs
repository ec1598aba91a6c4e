//! Fills in the outputs, files and screenshots that the manual shows. `docs/update-outputs` runs this generator.

use std::{
    env, fs,
    path::{Path, PathBuf},
};

use kperf_tests::{kperf, repo_root};

use super::{
    page_parser::{Marker, Page, Step},
    screenshot,
    shell_session::Session,
};

const FENCE: &str = "```";

#[test]
fn generated_blocks_are_filled() {
    if let Some(binary) = env::var_os("DOCS_BINARY") {
        let selected = env::var("DOCS_PAGES").unwrap_or_default();
        let is_selected = |page: &Page| {
            selected.is_empty() || selected.split(' ').any(|path| page.path == Path::new(path))
        };
        let kubeconfig = PathBuf::from(env::var_os("DOCS_KUBECONFIG").unwrap());
        let failures: Vec<String> = Page::read_all()
            .into_iter()
            .filter(is_selected)
            .filter_map(|page| {
                let session = Session::for_outputs(kperf!(), binary.as_ref(), &kubeconfig);
                let failure = update(&page, session).err()?;
                Some(format!("{}: {failure}", page.path.display()))
            })
            .collect();
        assert!(failures.is_empty(), "{}", failures.join("\n\n"));
    }
    for page in Page::read_all() {
        let is_empty = |language| {
            page.text
                .contains(&format!("-->\n{FENCE}{language}\n{FENCE}"))
        };
        assert!(
            !is_empty("text") && !is_empty("yaml"),
            "run docs/update-outputs {}",
            page.path.display()
        );
    }
}

fn update(page: &Page, mut session: Session) -> Result<(), String> {
    let mut steps = page.steps();
    while steps
        .pop_if(|step| !matches!(step, Step::Show(_)))
        .is_some()
    {}
    let path = repo_root().join(&page.path);
    let (mut text, mut position) = (page.text.clone(), 0);
    for step in &steps {
        let Step::Show(Marker {
            comment,
            kind,
            arguments,
        }) = step
        else {
            session.perform(step)?;
            continue;
        };
        position = after(&text, position, comment)?;
        let content = match kind.as_str() {
            "output" => excerpt(&session.last_output.0, "\n\n", arguments)?,
            "stderr" => excerpt(&session.last_output.1, "\n", arguments)?,
            "file" => session.read(&arguments.concat())?,
            _ => {
                let start = after(&text, position, "](")?;
                let image = text.get(start..after(&text, start, ")")? - 1).unwrap();
                screenshot::take(&session, arguments, &path.with_file_name(image))?;
                continue;
            }
        };
        let start = after(&text, after(&text, position, FENCE)?, "\n")?;
        let end = after(&text, start, FENCE)? - FENCE.len();
        text.replace_range(start..end, &format!("{}\n", content.trim_end()));
    }
    if text != page.text {
        fs::write(path, text).unwrap();
    }
    Ok(())
}

/// Returns the position after the next occurrence of `pattern`.
fn after(text: &str, start: usize, pattern: &str) -> Result<usize, String> {
    let offset = text.split_at(start).1.find(pattern);
    Ok(start + offset.ok_or(format!("a marker is not followed by {pattern:?}"))? + pattern.len())
}

/// Keeps the parts that start with one of the prefixes, or all parts if there are no prefixes.
fn excerpt(output: &str, separator: &str, prefixes: &[String]) -> Result<String, String> {
    let starts_with = |part: &str, prefix: &String| part.trim_start().starts_with(prefix);
    let parts: Vec<&str> = output
        .split(separator)
        .filter(|part| {
            prefixes.is_empty() || prefixes.iter().any(|prefix| starts_with(part, prefix))
        })
        .collect();
    match prefixes
        .iter()
        .find(|prefix| !parts.iter().any(|part| starts_with(part, prefix)))
    {
        Some(prefix) => Err(format!("nothing starts with {prefix:?} in:\n{output}")),
        None => Ok(parts.join(separator)),
    }
}

#[test]
fn excerpt_needs_every_prefix() {
    let select = |prefix: &str| {
        excerpt(
            "Load a\n  b\n\nRESULT: PASS\n",
            "\n\n",
            &[prefix.to_owned()],
        )
    };
    assert_eq!(select("Load").unwrap(), "Load a\n  b");
    select("Steps").unwrap_err();
}
