//! Checks that the Containerfile provides what the orchestrator expects of workers. No image is built.

use std::{fs, path::Path};

use kperf_network::ALLOWED_PROGRAMS;

/// A stage of the Containerfile.
struct Stage {
    name: String,
    instructions: Vec<String>,
}

/// Parses the stages, joining continuation lines and removing comments.
fn stages() -> Vec<Stage> {
    let containerfile = "../../.github/release/Containerfile";
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(containerfile);
    let text = fs::read_to_string(path).unwrap();
    let lines: Vec<&str> = text
        .lines()
        .filter(|line| !line.trim_start().starts_with('#') && !line.trim().is_empty())
        .collect();
    let mut stages = Vec::<Stage>::new();
    let mut joined = String::new();
    for line in lines {
        if let Some(continued) = line.strip_suffix('\\') {
            joined.push_str(continued);
            continue;
        }
        joined.push_str(line);
        let instruction = joined.split_whitespace().collect::<Vec<_>>().join(" ");
        joined.clear();
        let words: Vec<&str> = instruction.split(' ').collect();
        if let ["FROM", _, "AS", name] = words.as_slice() {
            stages.push(Stage {
                name: (*name).to_owned(),
                instructions: Vec::new(),
            });
        } else {
            stages.last_mut().unwrap().instructions.push(instruction);
        }
    }
    assert!(
        joined.is_empty(),
        "unterminated line continuation: {joined}"
    );
    stages
}

fn stage(name: &str) -> Stage {
    let mut matching = stages().into_iter().filter(|stage| stage.name == name);
    matching.next().unwrap()
}

impl Stage {
    /// Debian packages that the stage installs, including those installed only under a condition.
    fn packages(&self) -> Vec<String> {
        let commands = self.instructions.iter().flat_map(|line| line.split("&&"));
        commands
            .filter_map(|command| command.split_once("apt-get install"))
            .flat_map(|(_, packages)| packages.split(';').next().unwrap().split(' '))
            .filter(|word| !word.is_empty() && !word.starts_with('-'))
            .map(str::to_owned)
            .collect()
    }

    /// Files copied from other stages, as pairs of source stage and destination path.
    fn copied(&self) -> Vec<(String, String)> {
        let parse_copy = |line: &String| {
            let (stage, rest) = line.strip_prefix("COPY --from=")?.split_once(' ')?;
            let (_, destination) = rest.rsplit_once(' ')?;
            Some((stage.to_owned(), destination.to_owned()))
        };
        self.instructions.iter().filter_map(parse_copy).collect()
    }
}

#[test]
fn worker_image_contains_all_allowed_programs() {
    let worker = stage("worker");
    let (packages, copied) = (worker.packages(), worker.copied());
    for program in ALLOWED_PROGRAMS {
        let package = match program {
            "netserver" => "netperf",
            other => other,
        };
        let is_copied = copied
            .iter()
            .any(|(_, destination)| *destination == format!("/usr/local/bin/{program}"));
        assert!(
            is_copied || packages.iter().any(|name| name == package),
            "{program} is in neither {packages:?} nor {copied:?}"
        );
    }
    // Copied programs must be built in the stage that they come from.
    for (name, destination) in &copied {
        let Some(program) = destination.strip_prefix("/usr/local/bin/") else {
            continue;
        };
        let instructions = stage(name).instructions.join("\n");
        let installed = instructions.contains(&format!("/out/{program}"))
            || instructions.contains("GOBIN=/out")
                && instructions.contains(&format!("/{program}@"));
        assert!(
            installed,
            "stage {name} does not build {program}: {instructions}"
        );
    }
}

#[test]
fn images_run_kperf_host_as_non_root_user() {
    for name in ["kperf-host", "worker"] {
        let stage = stage(name);
        let last = |keyword: &str| {
            let has_keyword = |line: &&String| line.starts_with(keyword);
            stage
                .instructions
                .iter()
                .rfind(has_keyword)
                .unwrap()
                .clone()
        };
        // The UID of the pods that `kperf-host` creates.
        assert_eq!(last("USER"), "USER 65532:65532", "{name}");
        assert_eq!(last("ENTRYPOINT"), "ENTRYPOINT [\"kperf-host\"]", "{name}");
    }
}
