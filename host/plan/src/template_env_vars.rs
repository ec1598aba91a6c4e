//! Finds the environment variables that a workload's templates reference. Only these variables are passed to the
//! plugin.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

use kperf_text::file::{self, Kind};

/// Maximum number of files to scan while following a workload's file references.
const MAX_FILES: usize = 1000;

/// Returns the environment variables that are set and that the workload's files reference.
pub(super) fn referenced_variables(workload: &Path) -> BTreeMap<String, String> {
    let directory = workload.parent().unwrap_or(Path::new(""));
    let mut visited = BTreeSet::from([workload.to_owned()]);
    let mut pending = vec![workload.to_owned()];
    let mut names = BTreeSet::new();
    while let Some(path) = pending.pop() {
        // Skip unreadable files: the plugin reports those that it needs.
        let Ok(text) = file::read(&path, Kind::WORKLOAD) else {
            continue;
        };
        names.extend(variable_names(&text).map(str::to_owned));
        for file in referenced_files(&text, directory) {
            if visited.len() < MAX_FILES && visited.insert(file.clone()) {
                pending.push(file);
            }
        }
    }
    let vars = std::env::vars_os();
    let vars =
        vars.filter_map(|(name, text)| Some((name.into_string().ok()?, text.into_string().ok()?)));
    vars.filter(|(name, _)| names.contains(name)).collect()
}

/// Extracts variable names from template actions such as `{{.COUNT}}`, `{{env "MODE"}}` and `{{expandenv "$HOME/a"}}`.
pub fn variable_names(text: &str) -> impl Iterator<Item = &str> {
    let actions = text
        .split("{{")
        .skip(1)
        .filter_map(|action| action.split("}}").next());
    let words = actions.flat_map(|action| action.split(['.', '"', '`', '$', '{']).skip(1));
    words.map(|word| {
        let is_name_char = |letter: char| letter.is_ascii_alphanumeric() || letter == '_';
        word.split(|letter: char| !is_name_char(letter))
            .next()
            .unwrap_or_default()
    })
}

/// Returns the existing files that `text` mentions, resolved as kube-burner resolves them.
fn referenced_files(text: &str, directory: &Path) -> impl Iterator<Item = PathBuf> {
    let is_delimiter = |letter: char| letter.is_whitespace() || "\"'`,[]{}()|".contains(letter);
    let directory_name = directory.join(".").canonicalize().unwrap_or_default();
    let directory_name = format!(
        "/{}/",
        directory_name.file_name().unwrap_or_default().display()
    );
    let words = text.split(is_delimiter).filter(|word| word.contains('.'));
    words.flat_map(move |word| {
        let rooted = format!("/{word}");
        let relative = rooted
            .rsplit_once(&directory_name)
            .map_or(word, |(_, rest)| rest);
        let paths = [word, &format!("templates/{word}"), relative].map(|path| directory.join(path));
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
    fn exposes_only_variables_referenced_by_templates() {
        let text = "a: PATH\nb: {{.COUNT}} {{ env `MODE` | default \"x\" }} {{expandenv \"${A}/$B\"}} {{$.C}}";
        let names: Vec<&str> = variable_names(text)
            .filter(|name| !name.is_empty())
            .collect();
        assert_eq!(names, ["COUNT", "MODE", "x", "A", "B", "C"]);
        let directory = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| fs::write(directory.path().join(name), text).unwrap();
        write("config.yml", "# HOME\nobjects: [{objectTemplate: pod.yml}]");
        write("pod.yml", "a: {{ env \"PATH\" }}");
        write("other.yml", "a: {{ env \"HOME\" }}");
        let exposed = referenced_variables(&directory.path().join("config.yml"));
        assert_eq!(exposed.into_keys().collect::<Vec<_>>(), ["PATH"]);
        let directory_name = directory.path().file_name().unwrap().display();
        write(
            "config.yml",
            &format!("objectTemplate: all/{directory_name}/pod.yml"),
        );
        let exposed = referenced_variables(&directory.path().join("config.yml"));
        assert_eq!(exposed.into_keys().collect::<Vec<_>>(), ["PATH"]);
    }
}
