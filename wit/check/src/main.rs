//! Checks that the WIT is compatible with every release in `wit/released` and that the generated files are up to date. Prints one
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
    let mut findings = Vec::new();
    for release in fs::read_dir(root.join("wit/released"))? {
        let release = release?;
        if release.file_type()?.is_dir() {
            let version = release.file_name().display().to_string();
            let violations = check(&release.path(), &root.join("wit"))?;
            findings.extend(violations.iter().map(|violation| {
                format!("released {version}: {violation}; see wit/VERSIONING.md")
            }));
        }
    }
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
