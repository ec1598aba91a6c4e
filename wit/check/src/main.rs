//! Checks that the WIT is compatible with the latest release in `wit/released` and that the generated files are up to date. Prints one
//! line per finding, and exits with code 1 if there are any.
//!
//! With `--write`, regenerates the files instead of comparing them.

use std::{env, fs, path::Path, process::ExitCode};

use kperf_wit_check::{check, code_generation};

fn main() -> anyhow::Result<ExitCode> {
    let arguments = env::args().skip(1).collect::<Vec<_>>();
    let write = match arguments.as_slice() {
        [] => false,
        [option] if option == "--write" => true,
        _ => anyhow::bail!("usage: kperf-wit-check [--write]"),
    };
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let violations = check(&root.join("wit/released"), &root.join("wit"))?;
    let mut findings: Vec<String> = violations
        .iter()
        .map(|violation| format!("{violation}; see wit/VERSIONING.md"))
        .collect();
    for (name, contents) in code_generation::files(&root)? {
        let file = root.join(&name);
        if fs::read(&file).is_ok_and(|existing| existing == contents) {
            continue;
        }
        if write {
            if let Some(directory) = file.parent() {
                fs::create_dir_all(directory)?;
            }
            fs::write(&file, contents)?;
            println!("{name}: written");
        } else {
            findings.push(format!("{name}: out of date; regenerate it with --write"));
        }
    }
    for finding in &findings {
        println!("{finding}");
    }
    Ok(ExitCode::from(u8::from(!findings.is_empty())))
}
