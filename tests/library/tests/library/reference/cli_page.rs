//! Generates `docs/reference/cli.md` from the clap definitions.

use std::collections::BTreeSet;

use clap::{Arg, Command, CommandFactory as _, builder::PossibleValue};
use kperf_host::cli::{Cli, bench};
use kperf_input::plugins::PluginLoader;
use kperf_process::exit_code::Exit;
use kperf_tests::generated_file_checks::assert_sections_current;

use super::{
    builtin_plugins::{self, PLUGINS},
    markdown::{code, code_list, escape, heading_link, sentence, table},
    shared_rows::Tables,
};

/// The spellings, default and description of a flag.
type Row = [String; 3];

const HEADER: [&str; 3] = ["flag", "default", "description"];

/// One-word defaults in help texts that are not values of their flags.
const DESCRIPTIVE_DEFAULTS: [&str; 4] = ["all", "now", "random", "stdout"];

/// Flags under one help heading.
struct FlagGroup {
    heading: String,
    rows: Vec<Row>,
}

/// The section of one command.
struct Section {
    /// The command without the program name, such as `net run`.
    path: String,
    command: Command,
    /// Each flag with its help heading.
    flags: Vec<(Option<String>, Row)>,
}

#[test]
fn cli_page_is_current() {
    let loader = PluginLoader::default();
    let mut cli = Cli::with_help(&loader);
    cli.build();
    let global: Vec<Row> = cli.get_arguments().map(row).collect();
    let mut commands = Vec::new();
    add_subcommands(&cli, &cli, "", &mut commands);
    let shared = shared_groups(&commands);
    let bench = cli.find_subcommand("bench").unwrap();
    let scenarios: Vec<Section> = loader
        .catalog()
        .scenarios()
        .into_iter()
        .map(|name| scenario_section(name, bench))
        .collect();
    let shared_by_scenarios = shared_groups(&scenarios);
    let exit_codes: Vec<_> = Exit::TABLE
        .iter()
        .map(|(exit, meaning)| [(*exit as u8).to_string(), escape(meaning)])
        .collect();
    let tables = &mut Tables::new(HEADER);
    let sections = [
        ("index", subcommand_table(&cli, "")),
        ("global", table(HEADER, &global)),
        ("shared", render_groups(&shared, tables)),
        ("commands", render_sections(&commands, &shared, tables)),
        (
            "scenarios",
            render_groups(&shared_by_scenarios, tables)
                + &render_sections(&scenarios, &shared_by_scenarios, tables),
        ),
        ("exit-codes", table(["code", "meaning"], &exit_codes)),
    ];
    assert_sections_current("docs/reference/cli.md", &sections);
}

#[test]
fn output_help_lists_every_builtin_exporter() {
    let cli = Cli::command();
    let run = cli.find_subcommand("run").unwrap();
    let output = run
        .get_arguments()
        .find(|arg| arg.get_long() == Some("output"));
    let help = output.unwrap().get_long_help().unwrap().to_string();
    let (_, rest) = help.split_once("built-in exporter (").unwrap();
    let (list, _) = rest.split_once(')').unwrap();
    let listed: BTreeSet<String> = list.split(", ").map(str::to_owned).collect();
    let exporters: BTreeSet<String> = builtin_plugins::of_kind("exporter")
        .map(|plugin| plugin.name.replace('_', "-"))
        .collect();
    assert_eq!(listed, exporters);
}

#[test]
fn default_excludes_other_annotations() {
    let arg = Arg::new("pairs")
        .long("pairs")
        .num_args(1)
        .help("Placements [default: all] [possible values: a, b].");
    let [_, default, description] = row(&arg);
    assert_eq!([default, description], ["all", "Placements."]);
}

fn subcommands(parent: &Command) -> impl Iterator<Item = &Command> {
    parent
        .get_subcommands()
        .filter(|command| !command.is_hide_set() && command.get_name() != "help")
}

fn add_subcommands(root: &Command, parent: &Command, prefix: &str, sections: &mut Vec<Section>) {
    for command in subcommands(parent) {
        let path = format!("{prefix}{}", command.get_name());
        sections.push(Section::new(&path, command.clone(), root));
        add_subcommands(root, command, &format!("{path} "), sections);
    }
}

fn scenario_section(name: &str, bench: &Command) -> Section {
    let plugin = &PLUGINS[name];
    let mut command = bench::command(name, plugin.summary, &plugin.schema);
    command.build();
    Section::new(&format!("bench {name}"), command, bench)
}

fn subcommand_table(parent: &Command, prefix: &str) -> String {
    let rows: Vec<_> = subcommands(parent)
        .map(|command| {
            let path = format!("{prefix}{}", command.get_name());
            let about = command.get_about().unwrap().to_string();
            [heading_link(&code(&path), "", &path), sentence(&about)]
        })
        .collect();
    table(["command", "description"], &rows)
}

/// Finds the flags that are identical in several commands, and in at least half of the commands with their heading.
fn shared_groups(sections: &[Section]) -> Vec<FlagGroup> {
    let flags = || sections.iter().flat_map(|section| &section.flags);
    let headings: BTreeSet<&String> = flags()
        .filter_map(|(heading, _)| heading.as_ref())
        .collect();
    let shared_group = |heading: &String| {
        let users: Vec<Vec<&Row>> = sections
            .iter()
            .map(|section| section.rows_under(heading))
            .filter(|rows| !rows.is_empty())
            .collect();
        let mut rows: Vec<Row> = Vec::new();
        for &row in users.iter().flatten() {
            let count = users.iter().filter(|rows| rows.contains(&row)).count();
            if count > 1 && count * 2 >= users.len() && !rows.contains(row) {
                rows.push(row.clone());
            }
        }
        FlagGroup {
            heading: heading.clone(),
            rows,
        }
    };
    headings
        .into_iter()
        .map(shared_group)
        .filter(|group| group.rows.len() > 1)
        .collect()
}

impl FlagGroup {
    fn title(&self) -> String {
        format!("{} flags", self.heading)
    }

    fn link(&self) -> String {
        heading_link(&self.title(), "", &self.title())
    }
}

fn render_groups(groups: &[FlagGroup], tables: &mut Tables<3>) -> String {
    let render = |group: &FlagGroup| {
        let flags = tables.render(format!("the {}", group.link()), group.rows.clone());
        format!("### {}\n\n{flags}\n", group.title())
    };
    groups.iter().map(render).collect()
}

fn render_sections(sections: &[Section], shared: &[FlagGroup], tables: &mut Tables<3>) -> String {
    sections
        .iter()
        .map(|section| section.render(shared, tables))
        .collect()
}

impl Section {
    /// Omits the flags of `ancestor`, which are listed there.
    fn new(path: &str, command: Command, ancestor: &Command) -> Self {
        let is_inherited = |arg: &Arg| {
            ancestor
                .get_arguments()
                .any(|other| other.get_id() == arg.get_id())
        };
        let mut arguments: Vec<&Arg> = command
            .get_arguments()
            .filter(|arg| !arg.is_hide_set() && !is_inherited(arg))
            .collect();
        arguments.sort_by_key(|arg| !arg.is_positional());
        let flags = arguments
            .into_iter()
            .map(|arg| (arg.get_help_heading().map(str::to_owned), row(arg)))
            .collect();
        Self {
            path: path.to_owned(),
            command,
            flags,
        }
    }

    fn rows_under(&self, heading: &str) -> Vec<&Row> {
        let flags = self
            .flags
            .iter()
            .filter(|flag| flag.0.as_deref() == Some(heading));
        flags.map(|(_, row)| row).collect()
    }

    /// Links to a shared group if the command has most of its flags.
    fn link_to(&self, group: &FlagGroup) -> Option<String> {
        let own = self.rows_under(&group.heading);
        let missing: Vec<&str> = group
            .rows
            .iter()
            .filter(|row| !own.contains(row))
            .filter_map(|[spellings, ..]| spellings.split(['`', ' ', '[']).nth(1))
            .collect();
        let link = group.link();
        match missing.len() {
            0 => Some(link),
            count if count * 2 < group.rows.len() => {
                Some(format!("{link} (without {})", code_list(missing)))
            }
            _ => None,
        }
    }

    fn render(&self, shared: &[FlagGroup], tables: &mut Tables<3>) -> String {
        let command = &self.command;
        let about = command.get_long_about().or(command.get_about()).unwrap();
        let mut text = format!("### `{}`\n\n{}", self.path, sentence(&about.to_string()));
        if command.get_all_aliases().next().is_some() {
            text += &format!(" Alias: {}.", code_list(command.get_all_aliases()));
        }
        text += "\n\n";
        if command.has_subcommands() {
            text += &format!(
                "{}\n",
                subcommand_table(command, &format!("{} ", self.path))
            );
        } else {
            let usage = command.clone().render_usage().to_string();
            let lines: Vec<&str> = usage
                .trim_start_matches("Usage:")
                .lines()
                .map(str::trim)
                .collect();
            text += &format!("```text\n{}\n```\n\n", lines.join("\n"));
        }
        let (links, linked): (Vec<String>, Vec<&FlagGroup>) = shared
            .iter()
            .filter_map(|group| Some((self.link_to(group)?, group)))
            .unzip();
        let own_rows: Vec<Row> = self
            .flags
            .iter()
            .map(|(_, row)| row.clone())
            .filter(|row| !linked.iter().any(|group| group.rows.contains(row)))
            .collect();
        if !own_rows.is_empty() {
            let link = heading_link(&code(&self.path), "", &self.path);
            text += &format!("{}\n", tables.render(link, own_rows));
        }
        if !links.is_empty() {
            text += &format!("Accepts the {}.\n\n", links.join(", "));
        }
        text
    }
}

fn row(arg: &Arg) -> Row {
    let help = arg.get_long_help().or(arg.get_help());
    let help = help
        .unwrap_or_else(|| panic!("{arg} needs a description"))
        .to_string();
    let (help, _) = split_annotation(&help, "possible values");
    let (help, described_default) = split_annotation(&help, "default");
    let defaults: Vec<_> = arg
        .get_default_values()
        .iter()
        .filter(|value| !value.is_empty() && arg.get_action().takes_values())
        .map(|value| value.display())
        .collect();
    let default = match described_default {
        _ if arg.is_required_set() => "required".to_owned(),
        Some(default) if !default.contains(' ') && !DESCRIPTIVE_DEFAULTS.contains(&default) => {
            code(default)
        }
        Some(default) => escape(default),
        None => code_list(defaults),
    };
    let mut description = sentence(&help);
    if let Some(variable) = arg.get_env() {
        description += &format!(" Environment variable: {}.", code(variable.display()));
    }
    [spellings(arg), default, description + &possible_values(arg)]
}

/// Removes `[LABEL: …]` from a help text, and returns its content separately.
fn split_annotation<'a>(help: &'a str, label: &str) -> (String, Option<&'a str>) {
    let parts = help
        .split_once(&format!("[{label}:"))
        .and_then(|(before, rest)| Some((before, rest.split_once(']')?)));
    match parts {
        Some((before, (content, after))) => (
            format!("{}{after}", before.trim_end()),
            Some(content.trim()),
        ),
        None => (help.to_owned(), None),
    }
}

fn spellings(arg: &Arg) -> String {
    let main = arg.to_string().replace(['<', '>'], "");
    let shorts = arg
        .get_short()
        .filter(|_| arg.get_long().is_some())
        .into_iter()
        .chain(arg.get_all_short_aliases().unwrap_or_default())
        .map(|short| format!("-{short}"));
    let aliases = arg.get_all_aliases().unwrap_or_default();
    let longs = aliases.iter().map(|alias| format!("--{alias}"));
    code_list([main].into_iter().chain(shorts).chain(longs))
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
