//! Finds the environment variables that a workload's templates reference. Only these variables are passed to the
//! plugin.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

use kperf_text::file::{self, Kind};

/// Maximum number of files to scan while following a workload's file references.
const MOST_FILES: usize = 1000;

/// Returns the environment variables that are set and that the workload's files reference.
pub(super) fn named_in(workload: &Path) -> BTreeMap<String, String> {
    let folder = workload.parent().unwrap_or(Path::new(""));
    let mut known = BTreeSet::from([workload.to_owned()]);
    let mut left = vec![workload.to_owned()];
    let mut names = BTreeSet::new();
    while let Some(path) = left.pop() {
        // Skip unreadable files: the plugin reports those that it needs.
        let Ok(text) = file::read(&path, Kind::WORKLOAD) else {
            continue;
        };
        names.extend(variables(&text).map(str::to_owned));
        for file in files(&text, folder) {
            if known.len() < MOST_FILES && known.insert(file.clone()) {
                left.push(file);
            }
        }
    }
    let set = std::env::vars_os();
    let set =
        set.filter_map(|(name, text)| Some((name.into_string().ok()?, text.into_string().ok()?)));
    set.filter(|(name, _)| names.contains(name)).collect()
}

/// Extracts variable names from template actions such as `{{.COUNT}}`, `{{env "MODE"}}` and `{{expandenv "$HOME/a"}}`.
fn variables(text: &str) -> impl Iterator<Item = &str> {
    let actions = text.split("{{").skip(1);
    let actions = actions.filter_map(|action| action.split("}}").next());
    let words = actions.flat_map(|action| action.split(['.', '"', '`', '$', '{']).skip(1));
    words.map(|word| {
        let is_part = |letter: char| letter.is_ascii_alphanumeric() || letter == '_';
        word.split(|letter: char| !is_part(letter))
            .next()
            .unwrap_or_default()
    })
}

/// Returns the existing files that `text` mentions, resolved as kube-burner resolves them.
fn files(text: &str, folder: &Path) -> impl Iterator<Item = PathBuf> {
    let is_end = |letter: char| letter.is_whitespace() || "\"'`,[]{}()|".contains(letter);
    let own = folder.join(".").canonicalize().unwrap_or_default();
    let own = format!("/{}/", own.file_name().unwrap_or_default().display());
    let words = text.split(is_end).filter(|word| word.contains('.'));
    words.flat_map(move |word| {
        let rooted = format!("/{word}");
        let from_above = rooted.rsplit_once(&own).map_or(word, |(_, rest)| rest);
        let paths = [word, &format!("templates/{word}"), from_above].map(|path| folder.join(path));
        paths
            .into_iter()
            .chain([PathBuf::from(word)])
            .filter(|path| path.is_file())
    })
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn only_what_templates_name_is_told() {
        let text = "a: PATH\nb: {{.COUNT}} {{ env `MODE` | default \"x\" }} {{expandenv \"${A}/$B\"}} {{$.C}}";
        let found: Vec<&str> = variables(text).filter(|name| !name.is_empty()).collect();
        assert_eq!(found, ["COUNT", "MODE", "x", "A", "B", "C"]);
        let folder = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| fs::write(folder.path().join(name), text).unwrap();
        write("config.yml", "# HOME\nobjects: [{objectTemplate: pod.yml}]");
        write("pod.yml", "a: {{ env \"PATH\" }}");
        write("other.yml", "a: {{ env \"HOME\" }}");
        let told = named_in(&folder.path().join("config.yml"));
        assert_eq!(told.into_keys().collect::<Vec<_>>(), ["PATH"]);
        let own = folder.path().file_name().unwrap().display();
        write("config.yml", &format!("objectTemplate: all/{own}/pod.yml"));
        let told = named_in(&folder.path().join("config.yml"));
        assert_eq!(told.into_keys().collect::<Vec<_>>(), ["PATH"]);
    }
}
