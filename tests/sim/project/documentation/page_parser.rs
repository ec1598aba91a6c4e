//! Reads the repository's Markdown files, and extracts the commands and files that a page shows.

use std::{
    fs,
    path::{Path, PathBuf},
};

use kperf_tests::repo_root;

/// Directories with build output, test data, or templates whose links work only in a generated project.
const SKIPPED_DIRECTORIES: [&str; 4] = ["target", "node_modules", "tool-samples", "template"];

pub(super) struct Page {
    /// The path from the root of the repository.
    pub path: PathBuf,
    pub text: String,
}

enum Block {
    Paragraph(String),
    /// An indented block has the language `sh`.
    Code {
        language: String,
        text: String,
    },
}

/// An instruction to the reader.
#[derive(Debug, PartialEq)]
pub(super) enum Step {
    Save { file: String, text: String },
    Append { file: String, text: String },
    Run(ShellCommand),
    Show(Marker),
}

/// A comment such as `<!-- output: Steps, RESULT -->`, which precedes a generated block or image.
#[derive(Debug, PartialEq)]
pub(super) struct Marker {
    pub comment: String,
    pub kind: String,
    pub arguments: Vec<String>,
}

impl Marker {
    fn parse(line: &str) -> Option<Self> {
        let content = line.strip_prefix("<!-- ")?.strip_suffix(" -->")?;
        let (kind, arguments) = content.split_once(": ").unwrap_or((content, ""));
        ["output", "stderr", "file", "screenshot"]
            .contains(&kind)
            .then(|| Self {
                comment: line.to_owned(),
                kind: kind.to_owned(),
                arguments: arguments
                    .split_terminator(", ")
                    .map(str::to_owned)
                    .collect(),
            })
    }
}

#[derive(Debug, PartialEq)]
pub(super) struct ShellCommand {
    /// The command without its comment. A loop is one command with several lines.
    pub script: String,
    /// From the comment `# exit code N`, or else 0.
    pub exit_code: i32,
    /// From the comment `# needs …`, which follows the command, or precedes it on a line of its own in the same block.
    pub prerequisite: Option<String>,
}

impl ShellCommand {
    pub(super) fn words(&self) -> Vec<String> {
        shlex::split(&self.script).unwrap_or_else(|| panic!("unbalanced quotes: {}", self.script))
    }
}

impl Page {
    pub(super) fn read_all() -> Vec<Self> {
        let root = repo_root();
        let mut pending = vec![root.clone()];
        let mut pages = Vec::new();
        while let Some(directory) = pending.pop() {
            for entry in fs::read_dir(&directory).unwrap() {
                let entry = entry.unwrap();
                let (path, name) = (entry.path(), entry.file_name().into_string().unwrap());
                let file_type = entry.file_type().unwrap();
                if file_type.is_dir() {
                    if !name.starts_with('.') && !SKIPPED_DIRECTORIES.contains(&&*name) {
                        pending.push(path);
                    }
                } else if file_type.is_file() && path.extension() == Some("md".as_ref()) {
                    pages.push(Self {
                        text: fs::read_to_string(&path).unwrap(),
                        path: path.strip_prefix(&root).unwrap().to_owned(),
                    });
                }
            }
        }
        assert!(pages.iter().any(|page| page.path == Path::new("README.md")));
        pages.sort_by(|a, b| a.path.cmp(&b.path));
        pages
    }

    /// The text outside code blocks.
    pub(super) fn paragraphs(&self) -> impl Iterator<Item = String> {
        self.blocks().into_iter().filter_map(|block| match block {
            Block::Paragraph(text) => Some(text),
            Block::Code { .. } => None,
        })
    }

    pub(super) fn steps(&self) -> Vec<Step> {
        let mut steps = Vec::new();
        let mut introduction = String::new();
        for block in self.blocks() {
            match block {
                Block::Paragraph(text) => {
                    steps.extend(text.lines().filter_map(Marker::parse).map(Step::Show));
                    introduction = text.replace('\n', " ");
                }
                Block::Code { language, text } if language == "sh" => {
                    steps.extend(parse_commands(&text).into_iter().map(Step::Run));
                }
                Block::Code { text, .. } => {
                    if let Some(file) = code_span_after(&introduction, "Save this") {
                        steps.push(Step::Save { file, text });
                    } else if let Some(file) = code_span_after(&introduction, "Append these") {
                        steps.push(Step::Append { file, text });
                    }
                    introduction.clear();
                }
            }
        }
        steps
    }

    fn blocks(&self) -> Vec<Block> {
        let is_fence = |line: &str| line.trim_start().starts_with("```");
        let mut blocks = Vec::new();
        let mut lines = self.text.lines().peekable();
        while let Some(first) = lines.next() {
            if is_fence(first) {
                let body: Vec<_> = lines.by_ref().take_while(|line| !is_fence(line)).collect();
                blocks.push(Block::Code {
                    language: first.trim().trim_start_matches('`').to_owned(),
                    text: body.join("\n") + "\n",
                });
            } else if !first.is_empty() {
                let mut text = first.to_owned();
                while let Some(line) = lines.next_if(|line| !line.is_empty() && !is_fence(line)) {
                    text.extend(["\n", line]);
                }
                blocks.push(if first.starts_with("    ") {
                    let language = "sh".to_owned();
                    Block::Code { language, text }
                } else {
                    Block::Paragraph(text)
                });
            }
        }
        blocks
    }
}

fn code_span_after(text: &str, phrase: &str) -> Option<String> {
    let (_, rest) = text.split_once(phrase)?;
    rest.split('`').nth(1).map(str::to_owned)
}

fn parse_commands(block: &str) -> Vec<ShellCommand> {
    let joined = block.replace("\\\n", " ");
    let mut lines = joined
        .lines()
        .map(str::trim)
        .filter(|line| !line.is_empty());
    let mut commands = Vec::new();
    let mut block_prerequisite = None;
    while let Some(line) = lines.next() {
        if let Some(comment) = line.strip_prefix("# ") {
            block_prerequisite = comment.strip_prefix("needs ").or(block_prerequisite);
            continue;
        }
        let (script, comment) = line.split_once(" # ").unwrap_or((line, ""));
        let mut script = script.trim_start_matches("$ ").trim_end().to_owned();
        if let Some(args) = script.strip_prefix("cargo run --profile quick -- ") {
            script = format!("kperf-host {args}");
        } else if script.starts_with("for ") {
            for line in lines.by_ref().take_while(|line| *line != "done") {
                script.extend(["\n", line]);
            }
            script.push_str("\ndone");
        }
        let exit_code = comment.strip_prefix("exit code ").map_or(0, |rest| {
            let digits = rest.split(|c: char| !c.is_ascii_digit()).next();
            digits.unwrap().parse().unwrap()
        });
        commands.push(ShellCommand {
            script,
            exit_code,
            prerequisite: comment
                .strip_prefix("needs ")
                .or(block_prerequisite)
                .map(str::to_owned),
        });
    }
    commands
}

#[test]
fn extracts_files_commands_and_their_comments() {
    let text = "Save this as\n`a.yaml`:\n\n```yaml\nkey:\n    value: 1\n```\n\n    \
                one \\\n--flag  # exit code 3; it fails\n    # needs a cluster\n    two\n\n\
                ```sh\nfor i in 1; do\n  three\ndone\n```\n";
    let page = Page {
        path: PathBuf::new(),
        text: text.to_owned(),
    };
    let run = |script: &str, exit_code, prerequisite: Option<&str>| {
        Step::Run(ShellCommand {
            script: script.to_owned(),
            exit_code,
            prerequisite: prerequisite.map(str::to_owned),
        })
    };
    let save = Step::Save {
        file: "a.yaml".to_owned(),
        text: "key:\n    value: 1\n".to_owned(),
    };
    assert_eq!(
        page.steps(),
        [
            save,
            run("one  --flag", 3, None),
            run("two", 0, Some("a cluster")),
            run("for i in 1; do\nthree\ndone", 0, None),
        ]
    );
}
