//! Generates `docs/reference/cli.md` from the clap definitions.

use std::collections::BTreeSet;

use clap::{Arg, ArgAction, Command, CommandFactory as _, builder::PossibleValue};
use kperf_host::{
    cli::{Cli, bench},
    process::exit_code::Exit,
};
use kperf_tests::generated::assert_sections_current;

use super::{
    builtin_plugins::PLUGINS,
    markdown::{code, code_list, escape, heading_link, sentence, table},
};

/// The spellings, default and description of a flag.
type Row = [String; 3];

/// A shared group must save at least this many rows to be worth a link.
const MIN_SAVED_ROWS: usize = 4;

/// Flags under one help heading.
struct FlagGroup {
    heading: Option<String>,
    rows: Vec<Row>,
}

/// The section of one command.
struct Section {
    /// The command without the program name, such as `net run`.
    path: String,
    command: Command,
    groups: Vec<FlagGroup>,
}

#[test]
fn cli_page_is_current() {
    let mut cli = Cli::command();
    cli.build();
    let mut sections = Vec::new();
    add_subcommands(&cli, "", &mut sections);
    let shared = shared_groups(&sections);
    let index: Vec<_> = sections
        .iter()
        .filter(|section| !section.command.has_subcommands())
        .map(|section| {
            let about = section.command.get_about().map(ToString::to_string);
            [section.link(), sentence(&about.unwrap_or_default())]
        })
        .collect();
    let global: Vec<Row> = cli
        .get_arguments()
        .filter(|arg| !arg.is_hide_set())
        .map(row)
        .collect();
    let exit_codes: Vec<_> = Exit::TABLE
        .iter()
        .map(|(exit, meaning)| [(*exit as u8).to_string(), escape(meaning)])
        .collect();
    let common = cli.find_subcommand("bench").unwrap();
    let generated = [
        ("index", table(["command", "description"], &index)),
        ("global", flag_table(&global)),
        (
            "commands",
            sections
                .iter()
                .map(|section| section.render(&shared))
                .collect(),
        ),
        (
            "shared",
            shared
                .iter()
                .map(|group| render_shared(group, &sections))
                .collect(),
        ),
        (
            "scenarios",
            bench::SCENARIOS
                .map(|name| render_scenario(name, common))
                .concat(),
        ),
        ("exit-codes", table(["code", "meaning"], &exit_codes)),
    ];
    assert_sections_current("docs/reference/cli.md", &generated);
}

fn add_subcommands(parent: &Command, prefix: &str, sections: &mut Vec<Section>) {
    let is_listed = |command: &&Command| !command.is_hide_set() && command.get_name() != "help";
    for command in parent.get_subcommands().filter(is_listed) {
        let path = format!("{prefix}{}", command.get_name());
        // An inherited flag is listed with the command that defines it.
        let is_inherited = |arg: &Arg| arg.is_global_set() && has_argument(parent, arg);
        sections.push(Section {
            path: path.clone(),
            command: command.clone(),
            groups: group_by_heading(listed_arguments(command).filter(|arg| !is_inherited(arg))),
        });
        add_subcommands(command, &format!("{path} "), sections);
    }
}

fn has_argument(command: &Command, arg: &Arg) -> bool {
    command
        .get_arguments()
        .any(|other| other.get_id() == arg.get_id())
}

fn listed_arguments(command: &Command) -> impl Iterator<Item = &Arg> {
    command
        .get_arguments()
        .filter(|arg| !arg.is_hide_set() && !["help", "version"].contains(&arg.get_id().as_str()))
}

fn group_by_heading<'a>(arguments: impl Iterator<Item = &'a Arg>) -> Vec<FlagGroup> {
    let mut arguments: Vec<&Arg> = arguments.collect();
    arguments.sort_by_key(|arg| !arg.is_positional());
    let mut groups: Vec<FlagGroup> = Vec::new();
    for arg in arguments {
        let heading = arg.get_help_heading().map(str::to_owned);
        match groups.iter_mut().find(|group| group.heading == heading) {
            Some(group) => group.rows.push(row(arg)),
            None => groups.push(FlagGroup {
                heading,
                rows: vec![row(arg)],
            }),
        }
    }
    groups
}

impl FlagGroup {
    fn contains(&self, other: &Self) -> bool {
        self.heading == other.heading && other.rows.iter().all(|row| self.rows.contains(row))
    }

    fn intersection(&self, other: &Self) -> Self {
        Self {
            heading: self.heading.clone(),
            rows: self
                .rows
                .iter()
                .filter(|row| other.rows.contains(row))
                .cloned()
                .collect(),
        }
    }

    fn title(&self) -> String {
        format!("{} flags", self.heading.as_deref().unwrap_or_default())
    }
}

/// For each help heading, finds the identical flags whose listing in one place saves the most rows.
fn shared_groups(sections: &[Section]) -> Vec<FlagGroup> {
    let groups = || sections.iter().flat_map(|section| &section.groups);
    let saved_rows = |shared: &FlagGroup| {
        shared.rows.len() * (groups().filter(|group| group.contains(shared)).count() - 1)
    };
    let headings: BTreeSet<_> = groups()
        .filter_map(|group| group.heading.as_ref())
        .collect();
    headings
        .into_iter()
        .filter_map(|heading| {
            let peers = || groups().filter(move |group| group.heading.as_ref() == Some(heading));
            let candidates = peers().flat_map(|group| peers().map(|peer| group.intersection(peer)));
            candidates.max_by_key(saved_rows)
        })
        .filter(|group| saved_rows(group) >= MIN_SAVED_ROWS)
        .collect()
}

impl Section {
    fn link(&self) -> String {
        heading_link(&code(&self.path), "", &self.path)
    }

    fn uses(&self, shared: &FlagGroup) -> bool {
        self.groups.iter().any(|group| group.contains(shared))
    }

    fn render(&self, shared: &[FlagGroup]) -> String {
        let command = &self.command;
        let about = command.get_long_about().or(command.get_about());
        let mut text = format!(
            "### `{}`\n\n{}",
            self.path,
            sentence(&about.unwrap().to_string())
        );
        if command.get_all_aliases().next().is_some() {
            text += &format!(" Alias: {}.", code_list(command.get_all_aliases()));
        }
        let usage = command.clone().render_usage().to_string();
        let usage: Vec<&str> = usage
            .trim_start_matches("Usage:")
            .lines()
            .map(str::trim)
            .collect();
        text += &format!("\n\n```text\n{}\n```\n\n", usage.join("\n"));
        let shared: Vec<&FlagGroup> = shared.iter().filter(|group| self.uses(group)).collect();
        let own_rows: Vec<Row> = self
            .groups
            .iter()
            .flat_map(|group| &group.rows)
            .filter(|row| !shared.iter().any(|group| group.rows.contains(row)))
            .cloned()
            .collect();
        if !own_rows.is_empty() {
            text += &format!("{}\n", flag_table(&own_rows));
        }
        let links: Vec<String> = shared
            .iter()
            .map(|group| heading_link(&group.title(), "", &group.title()))
            .collect();
        if !links.is_empty() {
            text += &format!("Also accepts: {}.\n\n", links.join(", "));
        }
        text
    }
}

fn render_shared(group: &FlagGroup, sections: &[Section]) -> String {
    let users: Vec<String> = sections
        .iter()
        .filter(|section| section.uses(group))
        .map(Section::link)
        .collect();
    format!(
        "### {}\n\nAccepted by {}.\n\n{}\n",
        group.title(),
        users.join(", "),
        flag_table(&group.rows)
    )
}

/// Renders the flags that a scenario adds to those of `bench`.
fn render_scenario(name: &str, common: &Command) -> String {
    let plugin = &PLUGINS[name];
    let mut command = bench::command(name, plugin.summary, &plugin.schema);
    command.build();
    let rows: Vec<Row> = listed_arguments(&command)
        .filter(|arg| !has_argument(common, arg))
        .map(row)
        .collect();
    format!(
        "### `bench {name}`\n\n{}\n\n{}\n",
        escape(plugin.summary),
        flag_table(&rows)
    )
}

fn flag_table(rows: &[Row]) -> String {
    table(["flag", "default", "description"], rows)
}

fn row(arg: &Arg) -> Row {
    let help = arg.get_long_help().or(arg.get_help());
    let help = help
        .unwrap_or_else(|| panic!("{arg} needs a description"))
        .to_string();
    let (help, described_default) = split_default(&help);
    let defaults: Vec<_> = arg
        .get_default_values()
        .iter()
        .filter(|value| !value.is_empty() && arg.get_action().takes_values())
        .map(|value| value.display())
        .collect();
    let default = match described_default {
        _ if arg.is_required_set() => "required".to_owned(),
        Some(default) => escape(default),
        None => code_list(defaults),
    };
    let mut description = sentence(&help);
    if let Some(variable) = arg.get_env() {
        description += &format!(" Environment variable: {}.", code(variable.display()));
    }
    [spellings(arg), default, description + &possible_values(arg)]
}

/// Removes `[default: …]` from a help text, and returns its content separately.
fn split_default(help: &str) -> (String, Option<&str>) {
    let parts = help
        .split_once("[default:")
        .and_then(|(before, rest)| Some((before, rest.rsplit_once(']')?)));
    match parts {
        Some((before, (default, after))) => {
            (format!("{}{after}", before.trim_end()), Some(default))
        }
        None => (help.to_owned(), None),
    }
}

fn spellings(arg: &Arg) -> String {
    let repeats = matches!(arg.get_action(), ArgAction::Count);
    let main = format!("{arg}").replace(['<', '>'], "");
    let main = if repeats {
        main.trim_end_matches('.')
    } else {
        &main
    };
    let shorts = arg
        .get_short()
        .filter(|_| arg.get_long().is_some())
        .into_iter()
        .chain(arg.get_all_short_aliases().unwrap_or_default())
        .map(|short| format!("-{short}"));
    let aliases = arg.get_all_aliases().unwrap_or_default();
    let longs = aliases.iter().map(|alias| format!("--{alias}"));
    code_list([main.to_owned()].into_iter().chain(shorts).chain(longs))
}

fn possible_values(arg: &Arg) -> String {
    let mut values = arg.get_possible_values();
    values.retain(|value| !value.is_hide_set());
    let names: Vec<&str> = values.iter().map(PossibleValue::get_name).collect();
    if names.is_empty() || names == ["true", "false"] {
        return String::new();
    }
    if values.iter().all(|value| value.get_help().is_none()) {
        return format!(" Values: {}.", code_list(names));
    }
    let describe = |value: &PossibleValue| {
        let help = value
            .get_help()
            .map(ToString::to_string)
            .unwrap_or_default();
        format!(
            "<br>{}: {}",
            code_list(value.get_name_and_aliases()),
            escape(&help)
        )
    };
    values.iter().map(describe).collect()
}
