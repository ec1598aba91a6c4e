//! Finds varied names and values that change nothing.
//!
//! A *factor* is a varied name, a *level* one of its values, and a *variant* one combination of levels.

use std::{
    collections::{BTreeMap, BTreeSet},
    env,
    iter::zip,
    path::PathBuf,
};

use kperf_cluster::LoadedTarget;
use kperf_input::{
    common_keys::experiment::CommandSpec, overrides::Override, settings::Settings, warning::Warning,
};
use kperf_plan::template_variable_names;
use kperf_process::terminal::did_you_mean::closest_match;
use kperf_run::target::TargetChoice;
use kperf_text::file::{self, Kind};
use kperf_variables::used_in;
use serde_json::Value;

use super::{
    Experiment,
    commands::{VARIABLE_PREFIX, environment_name},
    inputs::Inputs,
    variants::{Variant, closest_flag, is_load_flag, origin},
};

/// Everything in which two variants can differ.
#[derive(PartialEq)]
struct Signature<'a> {
    plan: &'a str,
    /// The plan has the load flags, but not the target or the runners.
    flags: Vec<(&'static str, String)>,
    commands: Vec<&'a CommandSpec>,
    /// The values that the commands read from their environment.
    environment: Vec<&'a Value>,
}

/// The environment variables that the commands and their scripts name.
struct EnvironmentUses(BTreeSet<String>);

impl EnvironmentUses {
    fn new(variants: &[Variant]) -> Self {
        // Any word of a command, and its program in `PATH`, may be a script. Every such file that exists is searched.
        let (mut texts, mut scripts) = (BTreeSet::new(), BTreeSet::<PathBuf>::new());
        let search_path = env::var_os("PATH").unwrap_or_default();
        for command in variants.iter().flat_map(Variant::commands) {
            let text = command.words.join(" ");
            let words = command
                .words
                .iter()
                .map(String::as_str)
                .chain(text.split([' ', ';']));
            scripts.extend(words.map(|word| command.directory.join(word)));
            scripts.extend(env::split_paths(&search_path).map(|path| path.join(command.program())));
            texts.insert(text);
        }
        scripts.retain(|path| path.is_file());
        texts.extend(
            scripts
                .iter()
                .flat_map(|path| file::read(path, Kind::WORKLOAD)),
        );
        let is_separator = |c: char| !c.is_ascii_alphanumeric() && c != '_';
        let words = texts.iter().flat_map(|text| text.split(is_separator));
        let names = words.filter(|word| word.starts_with(VARIABLE_PREFIX));
        Self(names.map(str::to_owned).collect())
    }

    /// A script that has the bare prefix, as in `KPERF_VAR_$name`, computes the names, so it may read any variable.
    fn contains(&self, name: &str) -> bool {
        self.0.contains(&environment_name(name)) || self.0.contains(VARIABLE_PREFIX)
    }
}

impl Experiment<'_> {
    /// `plans` has the digest of each variant's plan.
    pub(super) fn difference_warnings(&self, plans: &[String], inputs: &Inputs) -> Vec<Warning> {
        let environment = EnvironmentUses::new(&self.variants);
        let signatures: Vec<_> = zip(&self.variants, plans)
            .map(|(variant, plan)| Signature {
                plan,
                flags: variant
                    .flags
                    .iter()
                    .filter(|(flag, _)| !is_load_flag(flag))
                    .map(|(flag, value)| {
                        let target = (*flag == "context").then(|| self.resolve_context(variant));
                        (*flag, target.flatten().unwrap_or_else(|| value.clone()))
                    })
                    .collect(),
                commands: variant.commands().collect(),
                environment: (variant.values.iter())
                    .filter_map(|(name, value)| environment.contains(name).then_some(value))
                    .collect(),
            })
            .collect();
        let unused = self.unused_variable_warnings(inputs, &environment);
        let factors = self.factor_specs.iter().enumerate();
        let mut warnings: Vec<String> = factors
            .filter(|(_, factor)| !unused.contains_key(&factor.name))
            .filter_map(|(index, _)| self.equal_levels_warning(index, &signatures))
            .collect();
        warnings.extend(unused.into_values());
        warnings.into_iter().map(Warning::Ignored).collect()
    }

    /// Identifies the target of a variant's context, unless a command may yet change it.
    fn resolve_context(&self, variant: &Variant) -> Option<String> {
        let choice = self.request(variant).ok()?.target.choice;
        match choice {
            Ok(TargetChoice::Cluster(cluster)) if variant.before.is_empty() => {
                Some(LoadedTarget::load(&cluster.source).ok()?.identity())
            }
            _ => None,
        }
    }

    /// Reports the variables that no variant and no command reads. Call this after the files of all variants were opened.
    pub(super) fn unread_variable_warnings(&self, variants: &[Settings]) -> Vec<Warning> {
        let opened = self.base.loader().opened_files();
        let unread = variants
            .iter()
            .map(|settings| settings.unread_variables(opened));
        let unread_by_all = unread.reduce(|mut all, own| {
            all.retain(|name, _| own.contains_key(name));
            all
        });
        let mut unused = unread_by_all.unwrap_or_default();
        let sets = |variant: &Variant, name: &str| {
            variant.overrides.iter().any(|item| item.name() == name)
        };
        let used = self.variables_of_experiment();
        unused.retain(|name, _| {
            !used.contains(name) && !self.variants.iter().any(|variant| sets(variant, name))
        });
        if unused.is_empty() {
            return Vec::new();
        }
        let environment = EnvironmentUses::new(&self.variants);
        unused
            .into_iter()
            .filter(|(name, _)| !environment.contains(name))
            .map(|(name, warning)| {
                warning.with_message(format!("{warning}{}", self.environment_advice(&name)))
            })
            .collect()
    }

    /// Two levels are equal if their variants are equal for all levels of the other factors.
    fn equal_levels_warning(&self, index: usize, signatures: &[Signature<'_>]) -> Option<String> {
        let (factor, origin) = (&self.factors[index], origin(&self.factor_specs[index]));
        let mut by_level: BTreeMap<&String, Vec<&Signature<'_>>> = BTreeMap::new();
        for (variant, signature) in zip(&self.variants, signatures) {
            by_level
                .entry(&variant.levels[index])
                .or_default()
                .push(signature);
        }
        let equal = factor.levels.iter().find_map(|level| {
            let others = factor.levels.iter();
            let equal = Vec::from_iter(others.filter(|other| by_level[other] == by_level[level]));
            (equal.len() > 1).then_some(equal)
        })?;
        let name = &factor.name;
        if equal.len() == factor.levels.len() {
            let advice = self.environment_advice(name);
            return Some(format!(
                "{origin}: `{name}` changes nothing: all its values give the same test; check the values, and where they are used{advice}"
            ));
        }
        let (first, second) = (equal[0], equal[1]);
        Some(format!(
            "{origin}: {name}={first} and {name}={second} give the same test; check the values, and where they are used"
        ))
    }

    /// Returns a warning for each varied variable to which nothing refers. Such a variable may still change the plan,
    /// because a plugin that renders files itself receives all variables.
    fn unused_variable_warnings(
        &self,
        inputs: &Inputs,
        environment: &EnvironmentUses,
    ) -> BTreeMap<String, String> {
        let is_variable = |item: &&Override| {
            let is_declared = self.variables.contains_key(&item.name());
            (is_declared || self.outline.is_template && item.path.len() == 1)
                && !self.outline.plugin_keys.contains(&item.name())
        };
        let overrides = self.variants.iter().flat_map(|variant| &variant.overrides);
        let varied: BTreeMap<String, &Override> = overrides
            .filter(is_variable)
            .map(|item| (item.path.join("."), item))
            .collect();
        if varied.is_empty() {
            return BTreeMap::new();
        }
        let used = self.referenced_variables(inputs);
        let warning = |item: &Override| {
            let (name, origin) = (item.name(), &item.location);
            if used.contains(&name) || environment.contains(&name) {
                return None;
            }
            let closest = closest_match(&name, used.iter().map(String::as_str))
                .or_else(|| closest_flag(&name, &self.outline));
            let advice = match closest {
                Some(flag) if flag == name => format!(
                    "the variable takes precedence over the flag --{flag}, so refer to it or remove it"
                ),
                Some(closest) => format!("did you mean `{closest}`?"),
                None => format!("check its spelling{}", self.environment_advice(&name)),
            };
            Some(format!(
                "{origin}: no file of the workload uses `{name}`; {advice}"
            ))
        };
        varied
            .into_iter()
            .filter_map(|(path, item)| Some((path, warning(item)?)))
            .collect()
    }

    fn referenced_variables(&self, inputs: &Inputs) -> BTreeSet<String> {
        let mut names = self.variables_of_experiment();
        for text in inputs
            .files
            .iter()
            .flat_map(|path| file::read(path, Kind::CONFIGURATION))
        {
            if self.outline.is_template {
                names.extend(template_variable_names(&text).map(str::to_owned));
            } else {
                names.extend(
                    used_in(&text, &self.variables)
                        .into_iter()
                        .map(str::to_owned),
                );
            }
        }
        names
    }

    /// Returns the variables to which commands, levels and the values of `--set` refer.
    fn variables_of_experiment(&self) -> BTreeSet<String> {
        let levels = self.factor_specs.iter().flat_map(|factor| &factor.levels);
        let texts = levels
            .flat_map(|level| &level.settings)
            .chain(&self.base.parameters.sets.0)
            .map(Override::text)
            .chain([self.written_levels.clone()]);
        let mut names = self.command_variables.clone();
        for text in texts {
            names.extend(
                used_in(&text, &self.variables)
                    .into_iter()
                    .map(str::to_owned),
            );
        }
        names
    }

    /// Returns advice to append to a warning: a program may read the variable in a file that no command names.
    fn environment_advice(&self, name: &str) -> String {
        match self.programs.is_empty() {
            true => String::new(),
            false => format!(
                "; if a program reads {}, name it in the command or its script",
                environment_name(name)
            ),
        }
    }
}
