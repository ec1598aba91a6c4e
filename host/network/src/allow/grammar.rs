//! Parses command lines exactly as the programs do: which options exist, which of them take a value, and which
//! arguments are positional.
//!
//! The parser is strict. It rejects unknown options, abbreviated names, and values that could be parsed as options, so
//! that no version of a program can see an option that was not checked here.

/// The option syntax of a program.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Style {
    /// Like getopt_long: single letters after one dash, which may be grouped, and names after two dashes.
    Getopt,
    /// Single letters after one dash, never grouped, because versions differ in which letters take a value.
    Letters,
    /// Each option is a whole word, including its dashes.
    Words,
    /// Like Go's flag package: names after one or two dashes, with the value as the next argument or after `=`. The
    /// first positional argument ends the options.
    Go,
}

/// A space-separated list of names.
#[derive(Clone, Copy, Debug)]
pub(super) struct Names(pub(super) &'static str);

impl Names {
    pub(super) fn contains(self, name: &str) -> bool {
        self.0.split_ascii_whitespace().any(|known| known == name)
    }
}

/// The allowed options of a program.
#[derive(Clone, Copy, Debug)]
pub(super) struct Grammar {
    pub(super) style: Style,
    /// Options without a value. With [`OptionStyle::Go`] they may also have `=true` or `=false`.
    pub(super) flags: Names,
    /// Options with a value.
    pub(super) values: Names,
}

/// A parsed command line.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Line<'a> {
    pub(super) flags: Vec<&'a str>,
    pub(super) values: Vec<(&'a str, &'a str)>,
    pub(super) words: Vec<&'a str>,
}

impl<'a> Line<'a> {
    pub(super) fn has(&self, names: &[&str]) -> bool {
        self.flags.iter().any(|flag| names.contains(flag))
    }

    /// Returns all values of an option, under any of its `names`.
    pub(super) fn of(&self, names: &[&str]) -> Vec<&'a str> {
        self.values
            .iter()
            .filter(|(name, _)| names.contains(name))
            .map(|(_, value)| *value)
            .collect()
    }
}

impl Grammar {
    pub(super) fn read<'a>(&self, args: &'a [String]) -> Result<Line<'a>, String> {
        let mut line = Line::default();
        let mut args = args.iter().map(String::as_str);
        while let Some(arg) = args.next() {
            if self.style == Style::Go && !line.words.is_empty() {
                return Err(format!("unexpected `{arg}` after the positional argument"));
            }
            if !arg.starts_with('-') {
                line.words.push(arg);
                continue;
            }
            let (name, joined) = self.split(arg, &mut line)?;
            if self.flags.contains(name) {
                match joined {
                    None => {}
                    Some("true" | "false") if self.style == Style::Go => {}
                    Some(_) => return Err(format!("`{arg}`: {name} takes no value")),
                }
                line.flags.push(name);
            } else if self.values.contains(name) {
                let value = joined
                    .or_else(|| args.next())
                    .ok_or_else(|| format!("option `{arg}` requires a value"))?;
                let is_like_an_option = value.len() > 1 && value.starts_with('-');
                if is_like_an_option && value.parse::<f64>().is_err() {
                    return Err(format!("value `{value}` of `{arg}` looks like an option"));
                }
                line.values.push((name, value));
            } else {
                return Err(format!("option `{arg}` is not allowed"));
            }
        }
        Ok(line)
    }

    /// Splits an argument into the option's name and an attached value. In grouped short options (`-abc`), all but the
    /// last are flags, and are added to `parsed`.
    fn split<'a>(
        &self,
        arg: &'a str,
        line: &mut Line<'a>,
    ) -> Result<(&'a str, Option<&'a str>), String> {
        let option = arg.strip_prefix('-').unwrap_or(arg);
        let named = |option: &'a str| match option.split_once('=') {
            Some((name, value)) => (name, Some(value)),
            None => (option, None),
        };
        match self.style {
            Style::Words => Ok((arg, None)),
            Style::Go => Ok(named(option.strip_prefix('-').unwrap_or(option))),
            Style::Letters if option.chars().count() != 1 => Err(format!(
                "`{arg}` is not a single option; pass each option and value as a separate argument"
            )),
            Style::Letters => Ok((option, None)),
            Style::Getopt => {
                if let Some(name) = option.strip_prefix('-') {
                    // getopt_long would accept `--c` as an abbreviation of a longer name.
                    if name.split('=').next().is_none_or(|name| name.len() < 2) {
                        return Err(format!("option `{arg}` is not allowed"));
                    }
                    return Ok(named(name));
                }
                let mut rest = option;
                loop {
                    let mut chars = rest.chars();
                    let first = chars.next().map_or(0, char::len_utf8);
                    let (letter, after) = rest.split_at(first);
                    if after.is_empty() {
                        return Ok((letter, None));
                    }
                    if !self.flags.contains(letter) {
                        return Ok((letter, Some(after)));
                    }
                    line.flags.push(letter);
                    rest = after;
                }
            }
        }
    }
}

#[cfg(test)]
mod tests;
