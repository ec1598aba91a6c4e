//! Date and duration functions. A time is represented as the string that Go prints for it:
//! `2017-12-31 10:20:00 +0000 UTC`.

use std::sync::Arc;

use kperf_formats::go_duration;
use serde_json::Value;

use super::{Arity, ONE, THREE, TWO, Table, numbers::int};
use crate::functions::{
    Functions,
    arguments::{argument, string},
};

const SECOND_NS: i128 = 1_000_000_000;
const DAY_NS: i128 = 86_400 * SECOND_NS;
/// The layout in which Go prints a time.
const PRINTED: &str = "2006-01-02 15:04:05.999999999 -0700 MST";

const MONTHS: [&str; 12] = [
    "January",
    "February",
    "March",
    "April",
    "May",
    "June",
    "July",
    "August",
    "September",
    "October",
    "November",
    "December",
];
const DAYS: [&str; 7] = [
    "Thursday",
    "Friday",
    "Saturday",
    "Sunday",
    "Monday",
    "Tuesday",
    "Wednesday",
];

/// Elements of Go's time layouts, longest match first. Each maps to a specifier character, which is the `strftime`
/// specifier where one exists.
const LAYOUT: [(&str, char); 33] = [
    ("January", 'B'),
    ("Jan", 'b'),
    ("Monday", 'A'),
    ("Mon", 'a'),
    ("MST", 'Z'),
    ("Z07:00", 'X'),
    ("Z0700", 'X'),
    ("-07:00", ':'),
    ("-0700", 'z'),
    ("-07", '+'),
    ("2006", 'Y'),
    ("002", 'j'),
    ("01", 'm'),
    ("02", 'd'),
    ("03", 'I'),
    ("04", 'M'),
    ("05", 'S'),
    ("06", 'y'),
    ("_2", 'e'),
    ("15", 'H'),
    ("PM", 'p'),
    ("pm", 'P'),
    ("1", 'n'),
    ("2", 'D'),
    ("3", 'i'),
    ("4", 'N'),
    ("5", 's'),
    (".000000000", 'f'),
    (".999999999", 'F'),
    (".000000", 'u'),
    (".999999", 'F'),
    (".000", 'l'),
    (".999", 'F'),
];

/// A calendar date and time of day in UTC.
struct Parts {
    year: i128,
    month: usize,
    day: i128,
    /// Nanoseconds since the start of the day.
    ns: i128,
}

/// Returns the days from the Unix epoch to 1 March of `year`. In a year that starts in March, the leap day comes last.
fn days_to_march(year: i128) -> i128 {
    year * 365 + year.div_euclid(4) - year.div_euclid(100) + year.div_euclid(400) - 719_468
}

impl Parts {
    fn of(unix_ns: i128) -> Self {
        let days = unix_ns.div_euclid(DAY_NS);
        let mut year = (days + 719_468) * 400 / 146_097;
        while days_to_march(year) > days {
            year -= 1;
        }
        while days_to_march(year + 1) <= days {
            year += 1;
        }
        let day = days - days_to_march(year);
        // Counted from March, every five months have 153 days.
        let month = (day * 5 + 2) / 153;
        Self {
            year: year + month / 10,
            month: usize::try_from((month + 2) % 12).unwrap_or(0),
            day: day - (month * 153 + 2) / 5 + 1,
            ns: unix_ns.rem_euclid(DAY_NS),
        }
    }

    fn unix_ns(&self) -> i128 {
        let month = i128::try_from(self.month).unwrap_or(0);
        let (year, month) = match month {
            0 | 1 => (self.year - 1, month + 10),
            _ => (self.year, month - 2),
        };
        let days = days_to_march(year) + (month * 153 + 2) / 5 + self.day - 1;
        days * DAY_NS + self.ns
    }

    /// Seconds, minutes and hours since the start of the day.
    fn clock(&self) -> [i128; 3] {
        let seconds = self.ns / SECOND_NS;
        [seconds % 60, seconds / 60 % 60, seconds / 3600]
    }

    fn year_day(&self) -> i128 {
        let first = Self {
            month: 0,
            day: 1,
            ns: 0,
            ..*self
        };
        (self.unix_ns() - first.unix_ns()) / DAY_NS + 1
    }

    fn written(&self, meaning: char) -> String {
        let [second, minute, hour] = self.clock();
        let half_day = (hour + 11) % 12 + 1;
        let month = MONTHS.get(self.month).copied().unwrap_or_default();
        let weekday = usize::try_from(self.unix_ns().div_euclid(DAY_NS).rem_euclid(7));
        let weekday = weekday.ok().and_then(|day| DAYS.get(day).copied());
        let weekday = weekday.unwrap_or_default();
        let short = |name: &str| name.get(..3).unwrap_or_default().to_owned();
        let fraction = format!(".{:09}", self.ns % SECOND_NS);
        match meaning {
            'B' => month.to_owned(),
            'b' => short(month),
            'A' => weekday.to_owned(),
            'a' => short(weekday),
            'Z' => "UTC".to_owned(),
            'X' => "Z".to_owned(),
            ':' => "+00:00".to_owned(),
            'z' => "+0000".to_owned(),
            '+' => "+00".to_owned(),
            'Y' => format!("{:04}", self.year),
            'y' => format!("{:02}", self.year.rem_euclid(100)),
            'j' => format!("{:03}", self.year_day()),
            'm' => format!("{:02}", self.month + 1),
            'n' => (self.month + 1).to_string(),
            'd' => format!("{:02}", self.day),
            'e' => format!("{:2}", self.day),
            'D' => self.day.to_string(),
            'H' => format!("{hour:02}"),
            'I' => format!("{half_day:02}"),
            'i' => half_day.to_string(),
            'M' => format!("{minute:02}"),
            'N' => minute.to_string(),
            'S' => format!("{second:02}"),
            's' => second.to_string(),
            'p' => if hour < 12 { "AM" } else { "PM" }.to_owned(),
            'P' => if hour < 12 { "am" } else { "pm" }.to_owned(),
            'l' => fraction.get(..4).unwrap_or_default().to_owned(),
            'u' => fraction.get(..7).unwrap_or_default().to_owned(),
            'F' => fraction.trim_end_matches(['0', '.']).to_owned(),
            _ => fraction,
        }
    }
}

/// Splits off the first element of a layout, if the layout starts with an element.
fn next(layout: &str) -> Option<(char, &str)> {
    let mut known = LAYOUT.iter();
    known.find_map(|(word, meaning)| Some((*meaning, layout.strip_prefix(word)?)))
}

fn format(mut layout: &str, unix_ns: i128) -> String {
    let parts = Parts::of(unix_ns);
    let mut out = String::new();
    while let Some(letter) = layout.chars().next() {
        layout = match next(layout) {
            Some((meaning, rest)) => {
                out.push_str(&parts.written(meaning));
                rest
            }
            None => {
                out.push(letter);
                layout.get(letter.len_utf8()..).unwrap_or_default()
            }
        };
    }
    out
}

/// Consumes the components of a time from the start of a string.
struct Reader<'t>(&'t str);

impl<'t> Reader<'t> {
    fn take(&mut self, most: usize, is_part: fn(char) -> bool) -> &'t str {
        let end = self
            .0
            .char_indices()
            .take(most)
            .find(|(_, letter)| !is_part(*letter));
        let most = self
            .0
            .char_indices()
            .nth(most)
            .map_or(self.0.len(), |(at, _)| at);
        let (taken, rest) = self.0.split_at(end.map_or(most, |(at, _)| at));
        self.0 = rest;
        taken
    }

    fn number(&mut self, most: usize) -> Option<i128> {
        self.take(most, |letter| letter.is_ascii_digit())
            .parse()
            .ok()
    }

    fn skip(&mut self, text: &str) -> Option<()> {
        self.0 = self.0.strip_prefix(text)?;
        Some(())
    }

    /// Reads an optional fraction of a second, such as `.5`, and returns it in nanoseconds.
    fn fraction(&mut self) -> i128 {
        let is_fraction = |rest: &str| rest.starts_with(|digit: char| digit.is_ascii_digit());
        match self.0.strip_prefix('.') {
            Some(rest) if is_fraction(rest) => {
                self.0 = rest;
                let digits = self.take(usize::MAX, |letter| letter.is_ascii_digit());
                format!("{digits:0<9.9}").parse().unwrap_or(0)
            }
            _ => 0,
        }
    }

    /// Reads a time zone, and returns its offset east of UTC in seconds.
    fn zone(&mut self) -> Option<i128> {
        let sign = match self.take(1, |letter| "Z+-".contains(letter)) {
            "Z" => return Some(0),
            "+" => 1,
            "-" => -1,
            _ => return None,
        };
        let hours = self.number(2)?;
        self.0 = self.0.strip_prefix(':').unwrap_or(self.0);
        Some(sign * (hours * 3600 + self.number(2).unwrap_or(0) * 60))
    }
}

/// Parses a time in the given layout, and returns nanoseconds since the Unix epoch.
fn parse(mut layout: &str, text: &str) -> Option<i128> {
    let mut reader = Reader(text);
    let mut parts = Parts {
        year: 1,
        month: 0,
        day: 1,
        ns: 0,
    };
    let (mut hours, mut is_afternoon, mut ahead_s) = (0, None, 0);
    while let Some(letter) = layout.chars().next() {
        let Some((meaning, rest)) = next(layout) else {
            let (literal, rest) = layout.split_at(letter.len_utf8());
            reader.skip(literal)?;
            layout = rest;
            continue;
        };
        layout = rest;
        match meaning {
            'B' | 'b' => {
                let name = reader.take(9, |letter| letter.is_ascii_alphabetic());
                let is_meant = |month: &&str| *month == name || month.get(..3) == Some(name);
                parts.month = MONTHS.iter().position(is_meant)?;
            }
            'A' | 'a' | 'Z' => {
                reader.take(9, |letter| letter.is_ascii_alphabetic());
            }
            'X' | ':' | 'z' | '+' => ahead_s = reader.zone()?,
            'Y' => parts.year = reader.number(4)?,
            'y' => {
                let year = reader.number(2)?;
                parts.year = if year >= 69 { 1900 + year } else { 2000 + year };
            }
            'm' | 'n' => parts.month = usize::try_from(reader.number(2)? - 1).ok()?,
            'd' | 'D' | 'e' => {
                reader.take(1, |letter| letter == ' ');
                parts.day = reader.number(2)?;
            }
            'H' | 'I' | 'i' => hours = reader.number(2)?,
            'M' | 'N' => parts.ns += reader.number(2)? * 60 * SECOND_NS,
            'S' | 's' => parts.ns += reader.number(2)? * SECOND_NS + reader.fraction(),
            'p' | 'P' => {
                let half = reader.take(2, |letter| letter.is_ascii_alphabetic());
                is_afternoon = Some(half.eq_ignore_ascii_case("pm"));
            }
            'j' => parts.day = reader.number(3)?,
            _ => parts.ns += reader.fraction(),
        }
    }
    let hours = match is_afternoon {
        None => hours,
        Some(is_afternoon) => hours % 12 + if is_afternoon { 12 } else { 0 },
    };
    parts.ns += (hours * 3600 - ahead_s) * SECOND_NS;
    let is_possible = parts.month < 12 && (1..=366).contains(&parts.day);
    (is_possible && reader.0.is_empty()).then(|| parts.unix_ns())
}

fn moment(value: &Value) -> Result<i128, String> {
    let text = string(value)?;
    parse(PRINTED, text).ok_or_else(|| format!("invalid time {text:?}"))
}

fn printed(unix_ns: i128) -> Value {
    format(PRINTED, unix_ns).into()
}

/// Evaluates a field or method of a time, such as `now.Unix`.
pub(super) fn part(text: &str, key: &str) -> Option<Value> {
    let unix_ns = parse(PRINTED, text)?;
    let parts = Parts::of(unix_ns);
    let [second, minute, hour] = parts.clock();
    let number = match key {
        "Unix" => unix_ns.div_euclid(SECOND_NS),
        "UnixMilli" => unix_ns.div_euclid(1_000_000),
        "UnixMicro" => unix_ns.div_euclid(1_000),
        "UnixNano" => unix_ns,
        "Year" => parts.year,
        "Month" => return Some(parts.written('B').into()),
        "Weekday" => return Some(parts.written('A').into()),
        "YearDay" => parts.year_day(),
        "Day" => parts.day,
        "Hour" => hour,
        "Minute" => minute,
        "Second" => second,
        "Nanosecond" => parts.ns % SECOND_NS,
        _ => return None,
    };
    i64::try_from(number).ok().map(Value::from)
}

/// Rounds a duration down to the largest unit that it exceeds.
fn rounded(ns: u64) -> String {
    const UNITS: [(u64, &str); 6] = [
        (365 * 86_400, "y"),
        (30 * 86_400, "mo"),
        (86_400, "d"),
        (3_600, "h"),
        (60, "m"),
        (1, "s"),
    ];
    let units = UNITS.map(|(seconds, name)| (seconds * 1_000_000_000, name));
    let unit = units.into_iter().find(|(unit, _)| ns > *unit);
    unit.map_or_else(
        || "0s".to_owned(),
        |(unit, name)| format!("{}{name}", ns / unit),
    )
}

pub(super) const TABLE: Table = &[
    ("toDate", TWO, |all| {
        let (layout, text) = (string(argument(all, 0))?, string(argument(all, 1))?);
        let read = parse(layout, text);
        read.map(printed)
            .ok_or_else(|| format!("cannot parse {text:?} as {layout:?}"))
    }),
    ("dateModify", TWO, |all| {
        let by = go_duration::parse(string(argument(all, 0))?)?;
        Ok(printed(moment(argument(all, 1))? + i128::from(by)))
    }),
    ("unixEpoch", ONE, |all| {
        Ok((moment(argument(all, 0))?.div_euclid(SECOND_NS))
            .to_string()
            .into())
    }),
    ("duration", ONE, |all| {
        let seconds = u64::try_from(int(argument(all, 0))).unwrap_or(0);
        Ok(go_duration::text(seconds.saturating_mul(1_000_000_000)).into())
    }),
    ("durationRound", ONE, |all| {
        let ns = match argument(all, 0) {
            Value::String(text) => go_duration::parse(text).unwrap_or(0),
            other => int(other),
        };
        Ok(rounded(ns.unsigned_abs()).into())
    }),
];

/// Adds the functions that need the clock. They use the current time if their argument is not a time.
pub(super) fn add(functions: &mut Functions, now: &Arc<dyn Fn() -> u64 + Send + Sync>) {
    let present = Arc::clone(now);
    functions.insert("now", Arity::exactly(0), move |_| {
        Ok(printed(present().into()))
    });
    let present = Arc::clone(now);
    let given = move |value: &Value| match value {
        Value::Number(_) => i128::from(int(value)) * SECOND_NS,
        other => moment(other).unwrap_or_else(|_| present().into()),
    };
    let read = given.clone();
    functions.insert("date", TWO, move |all| {
        Ok(format(string(argument(all, 0))?, read(argument(all, 1))).into())
    });
    let read = given.clone();
    functions.insert("dateInZone", THREE, move |all| {
        in_utc(argument(all, 2))?;
        Ok(format(string(argument(all, 0))?, read(argument(all, 1))).into())
    });
    let read = given.clone();
    functions.insert("htmlDate", ONE, move |all| {
        Ok(format("2006-01-02", read(argument(all, 0))).into())
    });
    let read = given.clone();
    functions.insert("htmlDateInZone", TWO, move |all| {
        in_utc(argument(all, 1))?;
        Ok(format("2006-01-02", read(argument(all, 0))).into())
    });
    let present = Arc::clone(now);
    functions.insert("ago", ONE, move |all| {
        let ns = (i128::from(present()) - given(argument(all, 0))).max(0);
        let seconds = u64::try_from((ns + SECOND_NS / 2) / SECOND_NS).unwrap_or(0);
        Ok(go_duration::text(seconds.saturating_mul(1_000_000_000)).into())
    });
}

fn in_utc(zone: &Value) -> Result<(), String> {
    match string(zone)? {
        "" | "UTC" | "Local" | "GMT" => Ok(()),
        other => Err(format!("time zone {other:?} is not supported; use UTC")),
    }
}
