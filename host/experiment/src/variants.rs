//! Combines the levels of all factors into variants, and applies a variant to the command line's request.
//!
//! A *factor* is a varied name, and a *level* one of its values. A level has *settings*: the variables, keys and flags
//! that it sets. A plain level sets only its factor. A *named* level, such as `large`, may set several other names.

use std::{
    collections::{BTreeMap, BTreeSet},
    iter::zip,
    path::Path,
};

use anyhow::{Context as _, anyhow, bail, ensure};
use kperf_input::{
    common_keys::experiment::{
        self, CommandSpec, ExperimentFile, ExperimentSpec, FactorSpec, Level, MAX_RUNS,
    },
    format_detection,
    overrides::{
        Override, Overrides,
        load_flags::{self, LOAD_FLAGS},
        unqualified,
    },
    plugins::{PluginLoader, file_access::FileAccess},
    settings::Origin,
    variables::nested,
};
use kperf_plan::{Outline, RunRequest};
use kperf_process::{exit_code::ExitError, terminal::did_you_mean::closest_match};
use kperf_run::output::selection::OutputSelection;
use kperf_variables::{Token, Variables, tokens, used_in, written_text};
use serde_json::{Map, Value};

use super::{Experiment, commands::VARIABLE_PREFIX, journal::Factor, provenance::Redactor};

pub(super) const REPETITION_LABEL: &str = "repetition";

/// The prefix of the environment variables that commands receive.
pub(super) const ENVIRONMENT_PREFIX: &str = "KPERF_";

/// The flags that can vary, apart from the load flags. None of them grants a permission.
const OTHER_FLAGS: &str = "user-agent runners shards deadline drain tick pile-up disable-compression max-backlog context sim sim-faults";
/// A file must not select a kubeconfig, which can run programs, a server, which receives the user's token, or the
/// programs of a control plane.
const COMMAND_LINE_FLAGS: &str = "kubeconfig server control-plane";

#[derive(Debug, Default)]
pub(super) struct Variant {
    /// Such as `cache=true objects=1000`. Empty if nothing varies.
    pub(super) name: String,
    pub(super) levels: Vec<String>,
    pub(super) overrides: Vec<Override>,
    pub(super) flags: Vec<(&'static str, String)>,
    /// The variables and settings, for commands.
    pub(super) values: Map<String, Value>,
    pub(super) before: Vec<CommandSpec>,
    pub(super) after: Vec<CommandSpec>,
}

/// Finds a flag by its name, or by the same name in camel case.
fn find_flag(flags: &'static str, name: &str) -> Option<&'static str> {
    let is_camel_case =
        |flag: &str| flag.contains('-') && flag.replace('-', "").eq_ignore_ascii_case(name);
    flags
        .split(' ')
        .find(|flag| *flag == name || is_camel_case(flag))
}

fn find_unrestricted_flag(name: &str) -> Option<&'static str> {
    find_flag(LOAD_FLAGS, name).or_else(|| find_flag(OTHER_FLAGS, name))
}

pub(super) fn is_load_flag(name: &str) -> bool {
    find_flag(LOAD_FLAGS, name).is_some()
}

/// Returns the flag that can vary, and of which `name` may be a misspelling.
pub(super) fn closest_flag(name: &str, outline: &Outline) -> Option<&'static str> {
    let flags = LOAD_FLAGS.split(' ').filter(|_| outline.is_load);
    let other_flags = OTHER_FLAGS.split(' ').chain(COMMAND_LINE_FLAGS.split(' '));
    let synonym = load_flags::find(name).filter(|_| outline.is_load);
    synonym.or_else(|| closest_match(name, flags.chain(other_flags)))
}

pub(super) fn selects_target(flag: &str) -> bool {
    matches!(
        flag,
        "context" | "kubeconfig" | "server" | "sim" | "control-plane"
    )
}

/// Returns the name of a factor and the names that its levels set, each in one spelling.
fn names(factor: &FactorSpec) -> BTreeSet<String> {
    let settings = factor.levels.iter().flat_map(|level| &level.settings);
    settings
        .map(Override::name)
        .chain([unqualified(&factor.name).to_owned()])
        .map(|name| find_unrestricted_flag(&name).map_or(name, str::to_owned))
        .collect()
}

/// Lets the command line override the file. `--set` or a flag pins a factor to one value.
pub(super) fn apply_flags(
    spec: &mut ExperimentSpec,
    flags: &ExperimentSpec,
    sets: &Overrides,
    given: &BTreeMap<String, Vec<String>>,
) -> anyhow::Result<()> {
    let given_value = |name: &str| {
        let set = sets.0.iter().rfind(|item| item.name() == unqualified(name));
        set.map(Override::text)
            .or_else(|| given.get(find_unrestricted_flag(name)?)?.last().cloned())
    };
    let mut added = flags.factors.clone();
    for factor in &mut spec.factors {
        let levels = match added.iter().position(|flag| flag.name == factor.name) {
            Some(index) => Some(added.remove(index).levels),
            None => given_value(&factor.name)
                .map(|text| vec![Override::typed(&factor.name, text, Origin::Experiment).into()]),
        };
        if let Some(levels) = levels {
            select_levels(factor, levels)?;
            // The file's baseline no longer applies if the command line has removed its level.
            spec.baseline.take_if(|baseline| {
                let level = baseline.strip_prefix(&format!("{}=", factor.name));
                level.is_some_and(|label| factor.levels.iter().all(|level| level.label != label))
            });
        }
        for level in &mut factor.levels {
            for setting in &mut level.settings {
                let path = setting.path.join(".");
                if let Some(text) = given_value(&path).filter(|_| path != factor.name) {
                    *setting = Override::typed(&path, text, Origin::Experiment);
                }
            }
        }
    }
    spec.factors.extend(added);
    for (own, flag) in [
        (&mut spec.before, &flags.before),
        (&mut spec.after, &flags.after),
    ] {
        if !flag.is_empty() {
            own.clone_from(flag);
        }
    }
    spec.repeat = flags.repeat.or(spec.repeat);
    spec.command_timeout = flags.command_timeout.or(spec.command_timeout);
    Ok(())
}

/// Replaces the levels of a file's factor. Named levels can only be selected.
fn select_levels(factor: &mut FactorSpec, mut levels: Vec<Level>) -> anyhow::Result<()> {
    let is_named = names(factor).len() > 1;
    for level in &mut levels {
        let mut known = factor.levels.iter();
        match known.find(|known| known.label == level.label) {
            Some(known) => level.clone_from(known),
            None => ensure!(
                !is_named,
                "{} has no value `{}`; select one of its names",
                origin(factor),
                level.label
            ),
        }
    }
    factor.levels = levels;
    Ok(())
}

pub(super) fn origin(factor: &FactorSpec) -> String {
    factor
        .location
        .clone()
        .unwrap_or_else(|| kperf_text::flag("--vary", &factor.name))
}

/// Returns the factors as the table shows them, and all variants. The last factor changes fastest.
pub(super) fn expand(
    spec: &ExperimentSpec,
    variables: &Map<String, Value>,
    outline: &Outline,
    redactor: &Redactor,
) -> anyhow::Result<(Vec<Factor>, Vec<Variant>)> {
    let count = spec
        .factors
        .iter()
        .map(|factor| factor.levels.len())
        .fold(1, usize::saturating_mul);
    let runs = count.saturating_mul(spec.repeat.unwrap_or(1));
    ensure!(
        runs <= MAX_RUNS,
        "the experiment has {runs} runs, but at most {MAX_RUNS} are supported; use fewer values or repetitions"
    );
    let mut taken = BTreeSet::new();
    let factors = spec
        .factors
        .iter()
        .map(|factor| check_factor(factor, &mut taken, redactor).with_context(|| origin(factor)));
    let mut factors: Vec<Factor> = factors.collect::<Result<_, _>>()?;
    let words = spec
        .before
        .iter()
        .chain(&spec.after)
        .flat_map(|command| &command.words);
    let scope = Scope {
        variables,
        outline,
        used_by_commands: words
            .flat_map(|word| used_in(word, variables))
            .map(|name| name.strip_prefix(VARIABLE_PREFIX).unwrap_or(name))
            .collect(),
    };
    for (factor, shown) in zip(&spec.factors, &mut factors) {
        shown.has_names = !scope.is_setting(factor);
    }
    let mut variants = Vec::with_capacity(count);
    for index in 0..count {
        let mut variant = Variant {
            values: variables.clone(),
            ..Variant::default()
        };
        // `index` has one digit for each factor. With 2 and 3 levels, the strides are 3 and 1, and index 4 selects level 1 of both.
        let (mut stride, mut parts) = (count, Vec::new());
        let mut settings = Vec::new();
        for (factor, shown) in spec.factors.iter().zip(&factors) {
            stride /= factor.levels.len();
            let level = index / stride % factor.levels.len();
            let chosen = factor.levels[level].clone();
            variant
                .values
                .insert(factor.name.clone(), chosen.label.into());
            settings.extend(chosen.settings.into_iter().map(|item| (factor, item)));
            parts.push(format!("{}={}", shown.name, shown.levels[level]));
            variant.levels.push(shown.levels[level].clone());
        }
        render(&mut settings, variant.values.clone(), variables)?;
        for (factor, setting) in settings {
            scope.add_setting(factor, setting, &mut variant)?;
        }
        variant.name = parts.join(" ");
        variant.values = nested::expand(&variant.values).map_err(anyhow::Error::msg)?;
        variant.before = substitute(&spec.before, &variant.values)?;
        variant.after = substitute(&spec.after, &variant.values)?;
        variants.push(variant);
    }
    Ok((factors, variants))
}

/// Substitutes the values of a variant in those of its settings that are templates.
fn render(
    settings: &mut [(&FactorSpec, Override)],
    mut values: Map<String, Value>,
    defaults: &Map<String, Value>,
) -> anyhow::Result<()> {
    let defaults = Value::from(defaults.clone());
    let mut ordered = Vec::from_iter(settings);
    // Templates come last, so that they see the values of all plain settings.
    ordered.sort_by_key(|(_, setting)| setting.is_template());
    let mut used = BTreeSet::new();
    for (factor, setting) in ordered {
        let name = setting.name();
        ensure!(
            !used.contains(&name),
            "{}: `{name}` is used before it is set; move it up",
            origin(factor)
        );
        if setting.is_template() {
            used.extend(
                used_in(&setting.text(), &values)
                    .into_iter()
                    .map(str::to_owned),
            );
            nested::expand(&values)
                .map_err(anyhow::Error::msg)
                .and_then(|values| setting.render(&values))
                .with_context(|| origin(factor))?;
        }
        values.insert(
            name,
            setting.keep_text(setting.value(&defaults, &Value::Null)),
        );
    }
    Ok(())
}

/// `taken` has the names that earlier factors set.
fn check_factor(
    factor: &FactorSpec,
    taken: &mut BTreeSet<String>,
    redactor: &Redactor,
) -> anyhow::Result<Factor> {
    for name in names(factor) {
        let is_valid =
            |part: &str| !part.is_empty() && !part.contains(|c: char| c == '=' || c.is_control());
        ensure!(
            name.split('.').all(is_valid) && name != REPETITION_LABEL,
            "`{name}` cannot vary; use another name"
        );
        ensure!(
            taken.insert(name.clone()),
            "`{name}` varies twice; list all its values in one place"
        );
    }
    let levels: Vec<String> = factor
        .levels
        .iter()
        .map(|level| redactor.level(&factor.name, &level.label))
        .collect();
    let mut seen = BTreeSet::new();
    if let Some(duplicate) = levels.iter().find(|level| !seen.insert(*level)) {
        bail!("the value `{duplicate}` is listed twice; use `repeat` to run a variant again");
    }
    Ok(Factor {
        name: factor.name.clone(),
        levels,
        has_names: false,
    })
}

fn substitute(
    commands: &[CommandSpec],
    values: &Map<String, Value>,
) -> anyhow::Result<Vec<CommandSpec>> {
    let texts = values
        .iter()
        .map(|(name, value)| match written_text(value) {
            Some(text) => (name.clone(), text.into()),
            None => (name.clone(), value.clone()),
        });
    let variables = Variables::declared(texts.collect());
    let mut commands = commands.to_vec();
    for command in &mut commands {
        let origin = command.location.as_deref().unwrap_or("--before or --after");
        for word in &mut command.words {
            let value = variables.substitute(&escape_environment(word, values).into(), None);
            *word = kperf_variables::to_text(value.map_err(|error| anyhow!("{origin}: {error}"))?);
        }
    }
    Ok(commands)
}

/// Escapes each `$KPERF_*` that is not a variable, so that the command's shell expands it.
fn escape_environment(word: &str, values: &Map<String, Value>) -> String {
    let is_defined = |name: &str| values.contains_key(name);
    let escape = |token: Token<'_>| match token {
        Token::Text(text) => text.replace('$', "$$"),
        Token::Variable(reference)
            if reference.name.starts_with(ENVIRONMENT_PREFIX) && !is_defined(reference.name) =>
        {
            format!("${}", reference.source)
        }
        Token::Variable(reference) => reference.source.to_owned(),
    };
    tokens(word, is_defined).into_iter().map(escape).collect()
}

/// Decides whether a name is a variable or key, a flag, or only an argument of commands.
struct Scope<'a> {
    variables: &'a Map<String, Value>,
    outline: &'a Outline,
    used_by_commands: BTreeSet<&'a str>,
}

impl Scope<'_> {
    /// False for named values, and for a name that only commands use.
    fn is_setting(&self, factor: &FactorSpec) -> bool {
        let name = factor.name.as_str();
        let is_only_argument = self.used_by_commands.contains(name)
            && !self.variables.contains_key(name)
            && !self.outline.plugin_keys.contains(&factor.name)
            && find_unrestricted_flag(name).is_none();
        names(factor).len() == 1 && !is_only_argument
    }

    /// Adds a setting as a flag, as a value for the commands only, or as an override. A variable or a key of the plugin
    /// takes precedence over a flag of the same name.
    fn add_setting(
        &self,
        factor: &FactorSpec,
        mut setting: Override,
        variant: &mut Variant,
    ) -> anyhow::Result<()> {
        let origin = origin(factor);
        let name = &setting.path.join(".");
        variant.values.insert(setting.name(), setting.text().into());
        if !self.variables.contains_key(name) && !self.outline.plugin_keys.contains(name) {
            // In camel case, `control-plane` is a key.
            let restricted = COMMAND_LINE_FLAGS.split(' ').find(|flag| flag == name);
            ensure!(
                restricted.is_none() || factor.location.is_none(),
                "{origin}: a file cannot select the {name}; vary `context`, or remove the entry and use --vary {name}=…"
            );
            let load_flag = find_flag(LOAD_FLAGS, name).filter(|_| self.outline.is_load);
            let command_flag = self
                .outline
                .command_flags
                .and_then(|flags| find_flag(flags, name));
            if let Some(flag) = load_flag
                .or(command_flag)
                .or(find_flag(OTHER_FLAGS, name))
                .or(restricted)
            {
                variant.flags.push((flag, setting.text()));
                return Ok(());
            }
            if self.used_by_commands.contains(name.as_str()) && !self.outline.is_template {
                return Ok(());
            }
        }
        setting.origin = match factor.location {
            Some(_) => Origin::Experiment,
            None => Origin::Vary,
        };
        variant.overrides.push(setting.at(origin));
        Ok(())
    }
}

impl Variant {
    pub(super) fn commands(&self) -> impl Iterator<Item = &CommandSpec> {
        self.before.iter().chain(&self.after)
    }
}

impl Experiment<'_> {
    /// Returns the overrides of each variant of a load profile's own experiment, without loading a plugin.
    pub fn variant_overrides(
        profile: &Path,
        loader: &PluginLoader,
    ) -> anyhow::Result<Vec<Overrides>> {
        if !format_detection::has_top_level_key(profile, experiment::KEY, loader) {
            return Ok(Vec::new());
        }
        let is_lenient = true;
        let mut file = ExperimentFile::read(profile, &Overrides::default(), is_lenient)?;
        let spec = file.spec.take().unwrap_or_default();
        let outline = Outline {
            is_load: true,
            has_common_keys: true,
            ..Outline::default()
        };
        let redactor = Redactor::new(&file, &FileAccess::new(loader, None, Some(profile)));
        let (_, variants) = expand(&spec, &file.variables, &outline, &redactor)?;
        Ok(variants
            .into_iter()
            .map(|variant| Overrides(variant.overrides))
            .collect())
    }

    /// Returns the request for a run of the variant, without outputs. The target is detected anew.
    pub(super) fn request(&self, variant: &Variant) -> Result<RunRequest, ExitError> {
        let mut request = self.command_line.request(&variant.flags)?;
        request.is_in_experiment = true;
        request.outputs = OutputSelection::default();
        // The objects of one run would affect the next.
        request.deletes_load_objects = !request.cleanup.keep;
        let names: Vec<_> = self
            .factors
            .iter()
            .map(|factor| factor.name.clone())
            .collect();
        let sets = &mut request.parameters.sets.0;
        sets.retain(|item| !names.contains(&item.path.join(".")));
        sets.extend(variant.overrides.iter().cloned());
        // As for a load, the variant's value replaces that of a load flag.
        let is_varied =
            |flag: &Override| variant.overrides.iter().any(|item| item.path == flag.path);
        request
            .load
            .benchmark_keys
            .0
            .retain(|flag| !is_varied(flag));
        request.labels.extend(zip(names, variant.levels.clone()));
        // A third-party plugin must not get the programs that the user allowed for the commands.
        if !self.outline.runs_user_hooks {
            request.withheld_programs = self.programs.iter().cloned().collect();
        }
        Ok(request)
    }
}
