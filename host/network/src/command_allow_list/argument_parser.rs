//! Parses command lines exactly as the programs do: which options exist, which of them take a value, and which
//! arguments are positional.
//!
//! The parser is strict. It rejects unknown options, abbreviated names, and values that could be parsed as options, so
//! that no version of a program can see an option that was not checked here.

/// The option syntax of a program.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OptionStyle {
    /// Like getopt_long: single letters after one dash, which may be grouped, and names after two dashes.
    Getopt,
    /// Single letters after one dash, never grouped, because versions differ in which letters take a value.
    ShortOnly,
    /// Each option is a whole word, including its dashes.
    WholeWord,
    /// Like Go's flag package: names after one or two dashes, with the value as the next argument or after `=`. The
    /// first positional argument ends the options.
    Go,
}

/// A space-separated list of names.
#[derive(Clone, Copy, Debug)]
pub(super) struct NameList(pub(super) &'static str);

impl NameList {
    pub(super) fn contains(self, name: &str) -> bool {
        self.0.split_ascii_whitespace().any(|entry| entry == name)
    }
}

/// The allowed options of a program.
#[derive(Clone, Copy, Debug)]
pub(super) struct Grammar {
    pub(super) style: OptionStyle,
    /// Options without a value. With [`OptionStyle::Go`] they may also have `=true` or `=false`.
    pub(super) flags: NameList,
    /// Options with a value.
    pub(super) values: NameList,
}

/// A parsed command line.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct ParsedArgs<'a> {
    pub(super) flags: Vec<&'a str>,
    pub(super) values: Vec<(&'a str, &'a str)>,
    pub(super) positionals: Vec<&'a str>,
}

impl<'a> ParsedArgs<'a> {
    pub(super) fn has_flag(&self, names: &[&str]) -> bool {
        self.flags.iter().any(|flag| names.contains(flag))
    }

    /// Returns all values of an option, under any of its `names`.
    pub(super) fn option_values(&self, names: &[&str]) -> Vec<&'a str> {
        self.values
            .iter()
            .filter(|(name, _)| names.contains(name))
            .map(|(_, value)| *value)
            .collect()
    }
}

impl Grammar {
    pub(super) fn parse<'a>(&self, args: &'a [String]) -> Result<ParsedArgs<'a>, String> {
        let mut parsed = ParsedArgs::default();
        let mut args = args.iter().map(String::as_str);
        while let Some(arg) = args.next() {
            if self.style == OptionStyle::Go && !parsed.positionals.is_empty() {
                return Err(format!(
                    "unexpected `{arg}` after the positional argument, which must be the last argument"
                ));
            }
            if !arg.starts_with('-') {
                parsed.positionals.push(arg);
                continue;
            }
            let (name, attached_value) = self.split_option(arg, &mut parsed)?;
            if self.flags.contains(name) {
                match attached_value {
                    None => {}
                    Some("true" | "false") if self.style == OptionStyle::Go => {}
                    Some(_) => return Err(format!("`{arg}`: {name} takes no value")),
                }
                parsed.flags.push(name);
            } else if self.values.contains(name) {
                let value = attached_value
                    .or_else(|| args.next())
                    .ok_or_else(|| format!("option `{arg}` requires a value"))?;
                let looks_like_option = value.len() > 1 && value.starts_with('-');
                if looks_like_option && value.parse::<f64>().is_err() {
                    return Err(format!("value `{value}` of `{arg}` looks like an option"));
                }
                parsed.values.push((name, value));
            } else {
                return Err(format!("option `{arg}` is not allowed"));
            }
        }
        Ok(parsed)
    }

    /// Splits an argument into the option's name and an attached value. In grouped short options (`-abc`), all but the
    /// last are flags, and are added to `parsed`.
    fn split_option<'a>(
        &self,
        arg: &'a str,
        parsed: &mut ParsedArgs<'a>,
    ) -> Result<(&'a str, Option<&'a str>), String> {
        let option = arg.strip_prefix('-').unwrap_or(arg);
        let split_at_equals = |option: &'a str| match option.split_once('=') {
            Some((name, value)) => (name, Some(value)),
            None => (option, None),
        };
        match self.style {
            OptionStyle::WholeWord => Ok((arg, None)),
            OptionStyle::Go => Ok(split_at_equals(option.strip_prefix('-').unwrap_or(option))),
            OptionStyle::ShortOnly if option.chars().count() != 1 => Err(format!(
                "`{arg}` is not a single option; pass each option and value as a separate argument"
            )),
            OptionStyle::ShortOnly => Ok((option, None)),
            OptionStyle::Getopt => {
                if let Some(name) = option.strip_prefix('-') {
                    // getopt_long would accept `--c` as an abbreviation of a longer name.
                    if name.split('=').next().is_none_or(|name| name.len() < 2) {
                        return Err(format!("option `{arg}` is not allowed"));
                    }
                    return Ok(split_at_equals(name));
                }
                let mut rest = option;
                loop {
                    let mut chars = rest.chars();
                    let first_len = chars.next().map_or(0, char::len_utf8);
                    let (letter, after) = rest.split_at(first_len);
                    if after.is_empty() {
                        return Ok((letter, None));
                    }
                    if !self.flags.contains(letter) {
                        return Ok((letter, Some(after)));
                    }
                    parsed.flags.push(letter);
                    rest = after;
                }
            }
        }
    }
}

#[cfg(test)]
mod tests;
