//! Records the flags that are on the command line, as opposed to those that have their default values.

use std::collections::BTreeSet;

use clap::{ArgMatches, Args, Command, FromArgMatches, parser::ValueSource};

/// The long names of the flags, without dashes in front. Flatten this struct before the flags, because clap removes each
/// flag from the matches when it fills the flag's field.
#[derive(Clone, Debug, Default)]
pub(super) struct GivenFlags(pub(super) BTreeSet<String>);

impl FromArgMatches for GivenFlags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let mut flags = Self::default();
        flags.update_from_arg_matches(matches)?;
        Ok(flags)
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        let names = matches
            .ids()
            .map(clap::Id::as_str)
            .filter(|id| matches.value_source(id) == Some(ValueSource::CommandLine))
            .map(long_name);
        self.0.extend(names);
        Ok(())
    }
}

impl Args for GivenFlags {
    fn augment_args(command: Command) -> Command {
        command
    }

    fn augment_args_for_update(command: Command) -> Command {
        command
    }
}

fn long_name(id: &str) -> String {
    match id {
        "outputs" => "output".to_owned(),
        "output_sets" => "output-set".to_owned(),
        _ => id.replace('_', "-"),
    }
}
