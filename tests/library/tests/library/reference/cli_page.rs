//! Generates the pages in `docs/reference/cli/`, and the tables of `docs/reference/cli.md`, from the clap definitions.

use std::{collections::BTreeSet, env, fs};

use clap::{Arg, Command, CommandFactory as _, builder::PossibleValue};
use kperf_host::cli::{Cli, bench, help::GROUPS};
use kperf_input::plugins::PluginLoader;
use kperf_process::exit_code::Exit;
use kperf_tests::{
    generated_file_checks::{COMMAND, assert_current, assert_sections_current},
    repo_root,
};

use super::{
    builtin_plugins::{self, PLUGINS},
    markdown::{code, code_list, escape, heading_link, sentence, table},
};

/// The spellings, default and description of a flag.
type Row = [String; 3];

const HEADER: [&str; 3] = ["flag", "default", "description"];

/// One-word defaults in help texts that are not values of their flags.
const DESCRIPTIVE_DEFAULTS: [&str; 4] = ["all", "now", "random", "stdout"];

/// Has a page for each top-level command, and no other files.
const DIRECTORY: &str = "docs/reference/cli";

const SEE_ALSO: &str = "See also the [global flags](../cli.md#global-flags) and the [exit codes](../cli.md#exit-codes).";

const SCENARIOS_INTRODUCTION: &str = "## Scenarios

Each scenario accepts its own flags after its name, and also the flags above. The
[table of scenarios](../../migrating/kperf.md#run-a-scenario) describes their loads.";

#[test]
fn cli_pages_are_current() {
    let loader = PluginLoader::default();
    let mut cli = Cli::with_help(&loader);
    cli.build();

    let mut file_names = BTreeSet::new();
    for command in subcommands(&cli) {
        let mut page = Page::new(command, &cli);
        if command.get_name() == "bench" {
            page.add_scenarios(command, &loader);
        }
        let file_name = format!("{}.md", command.get_name());
        assert_current(&format!("{DIRECTORY}/{file_name}"), &page.into_text());
        file_names.insert(file_name);
    }
    assert_no_surplus_pages(&file_names);

    let global: Vec<Row> = cli.get_arguments().map(row).collect();
    let exit_codes: Vec<_> = Exit::TABLE
        .iter()
        .map(|(exit, meaning)| [(*exit as u8).to_string(), escape(meaning)])
        .collect();
    let sections = [
        ("index", index(&cli)),
        ("global", table(HEADER, &global)),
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

/// A table of commands for each group of the top-level help page.
fn index(cli: &Command) -> String {
    let groups = GROUPS.map(|(heading, names)| {
        let commands = names
            .iter()
            .filter_map(|name| subcommands(cli).find(|command| command.get_name() == *name));
        let table = command_table(commands, |name| format!("[`{name}`](cli/{name}.md)"));
        format!("### {heading}\n\n{}\n", table.trim_end())
    });
    groups.join("\n")
}

/// With `KPERF_BLESS=1`, deletes the surplus pages instead.
fn assert_no_surplus_pages(file_names: &BTreeSet<String>) {
    for entry in fs::read_dir(repo_root().join(DIRECTORY)).unwrap() {
        let entry = entry.unwrap();
        let file_name = entry.file_name().into_string().unwrap();
        if !file_names.contains(&file_name) {
            assert!(
                env::var_os("KPERF_BLESS").is_some(),
                "{DIRECTORY}/{file_name} belongs to no command\ndelete it with: {COMMAND}"
            );
            fs::remove_file(entry.path()).unwrap();
        }
    }
}

/// The page of a top-level command.
#[derive(Default)]
struct Page {
    /// Headings, paragraphs and tables.
    blocks: Vec<String>,
    /// The tables that have a help heading. A later subcommand with an identical table links to the first.
    groups: Vec<(String, Vec<Row>)>,
}

impl Page {
    fn new(command: &Command, root: &Command) -> Self {
        let mut page = Self::default();
        page.add_summary("#", command);
        page.blocks.push(SEE_ALSO.to_owned());
        page.add_flags("##", command, root);
        page.add_subcommands(command, root);
        page
    }

    fn add_subcommands(&mut self, parent: &Command, root: &Command) {
        for command in subcommands(parent) {
            self.add_summary("##", command);
            self.add_flags("###", command, root);
            self.add_subcommands(command, root);
        }
    }

    fn add_scenarios(&mut self, bench: &Command, loader: &PluginLoader) {
        let names = loader.catalog().scenarios();
        let scenarios: Vec<Command> = names.into_iter().map(scenario_command).collect();
        self.blocks.push(SCENARIOS_INTRODUCTION.to_owned());
        self.blocks.push(command_table(&scenarios, section_link));
        for scenario in &scenarios {
            self.add_summary("###", scenario);
            self.add_flags("####", scenario, bench);
        }
    }

    /// Adds the heading, the description, and either the subcommands or the usage.
    fn add_summary(&mut self, level: &str, command: &Command) {
        let about = command.get_long_about().or(command.get_about()).unwrap();
        let mut description = sentence(&about.to_string());
        if command.get_all_aliases().next().is_some() {
            description += &format!(" Alias: {}.", code_list(command.get_all_aliases()));
        }
        let synopsis = if command.has_subcommands() {
            command_table(subcommands(command), section_link)
        } else {
            usage(command)
        };
        let heading = format!("{level} `{}`", path(command));
        self.blocks.extend([heading, description, synopsis]);
    }

    /// Omits the flags of `ancestor`, which are listed there.
    fn add_flags(&mut self, level: &str, command: &Command, ancestor: &Command) {
        let mut links = Vec::new();
        let mut sections = Vec::new();
        for (heading, rows) in flags_by_heading(command, ancestor) {
            let Some(heading) = heading else {
                self.blocks.push(table(HEADER, &rows));
                continue;
            };
            if let Some(link) = self.link_to_group(heading, &rows) {
                links.push(link);
            } else {
                sections.push(format!("{level} {heading}\n\n{}", table(HEADER, &rows)));
                self.groups.push((heading.to_owned(), rows));
            }
        }
        if !links.is_empty() {
            let links = links.join(", ");
            self.blocks
                .push(format!("Also accepts the flags under {links}."));
        }
        self.blocks.extend(sections);
    }

    fn link_to_group(&self, heading: &str, rows: &[Row]) -> Option<String> {
        let index = self
            .groups
            .iter()
            .filter(|(other, _)| other == heading)
            .position(|(_, other)| other == rows)?;
        // GitHub and mdBook number the anchors of a repeated heading.
        Some(match index {
            0 => heading_link(heading, "", heading),
            _ => heading_link(heading, "", &format!("{heading}-{index}")),
        })
    }

    fn into_text(self) -> String {
        let blocks: Vec<&str> = self.blocks.iter().map(|block| block.trim_end()).collect();
        format!(
            "<!-- Do not edit this page. Regenerate it with: {COMMAND} -->\n{}\n",
            blocks.join("\n\n")
        )
    }
}

fn subcommands(parent: &Command) -> impl Iterator<Item = &Command> {
    parent
        .get_subcommands()
        .filter(|command| !command.is_hide_set() && command.get_name() != "help")
}

fn scenario_command(name: &str) -> Command {
    let plugin = &PLUGINS[name];
    // A scenario's own flags all have the same heading, which its section does not need.
    let mut command = bench::command(name, plugin.summary, &plugin.schema)
        .mut_args(|arg| arg.help_heading(None::<&'static str>));
    command.build();
    command
}

/// The command without the program name, such as `net run`.
fn path(command: &Command) -> &str {
    let (_, path) = command.get_bin_name().unwrap().split_once(' ').unwrap();
    path
}

fn section_link(path: &str) -> String {
    heading_link(&code(path), "", path)
}

fn command_table<'a>(
    commands: impl IntoIterator<Item = &'a Command>,
    link: impl Fn(&str) -> String,
) -> String {
    let rows: Vec<_> = commands
        .into_iter()
        .map(|command| {
            let about = command.get_about().unwrap().to_string();
            [link(path(command)), sentence(&about)]
        })
        .collect();
    table(["command", "description"], &rows)
}

fn usage(command: &Command) -> String {
    let usage = command.clone().render_usage().to_string();
    let lines: Vec<&str> = usage
        .trim_start_matches("Usage:")
        .lines()
        .map(str::trim)
        .collect();
    format!("```text\n{}\n```", lines.join("\n"))
}

/// Groups the flags that `ancestor` lacks. The headings have the same order as in `--help`.
fn flags_by_heading<'a>(
    command: &'a Command,
    ancestor: &Command,
) -> Vec<(Option<&'a str>, Vec<Row>)> {
    let inherited: BTreeSet<_> = ancestor.get_arguments().map(Arg::get_id).collect();
    let mut arguments: Vec<&Arg> = command
        .get_arguments()
        .filter(|arg| !arg.is_hide_set() && !inherited.contains(arg.get_id()))
        .collect();
    arguments.sort_by_key(|arg| !arg.is_positional());
    let mut groups: Vec<(Option<&str>, Vec<Row>)> = Vec::new();
    for arg in arguments {
        let heading = arg.get_help_heading();
        match groups.iter_mut().find(|(other, _)| *other == heading) {
            Some((_, rows)) => rows.push(row(arg)),
            None => groups.push((heading, vec![row(arg)])),
        }
    }
    groups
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
