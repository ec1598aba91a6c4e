//! Copies the sources of the incident benchmark, and changes its file type as the author of a fork would.

use std::{env, fs, io, path::Path};

/// A symbolic link, so that `cargo package` includes the sources.
const SOURCES: &str = "original";

/// The changes to `config.rs`. Each replaces all occurrences.
const EDITS: [(&str, &str); 3] = [
    (r#""name": "incident""#, r#""name": "drill""#),
    (r#"["incident", "#, r#"["drill", "#),
    (
        "incident: String,",
        r#"#[serde(rename = "drill")] incident: String,"#,
    ),
];

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed={SOURCES}");
    let out_dir = env::var("OUT_DIR").map_err(io::Error::other)?;
    copy_sources(Path::new(SOURCES), Path::new(&out_dir))
}

fn copy_sources(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let name = entry?.file_name();
        let (from, to) = (from.join(&name), to.join(&name));
        if from.is_dir() {
            copy_sources(&from, &to)?;
            continue;
        }
        // `include!` rejects inner doc comments.
        let mut source = fs::read_to_string(from)?.replace("//!", "//");
        for (old, new) in EDITS.iter().filter(|_| name == "config.rs") {
            assert!(source.contains(old), "config.rs does not contain {old}");
            source = source.replace(old, new);
        }
        fs::write(to, source)?;
    }
    Ok(())
}
