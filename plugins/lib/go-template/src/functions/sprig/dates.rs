//! Date and duration functions. A time is represented as the string that Go prints for it:
//! `2017-12-31 10:20:00 +0000 UTC`.

use std::sync::Arc;

use kperf_formats::go_duration;
use serde_json::Value;

use super::{Arity, FunctionTable, ONE, THREE, TWO, numbers::int};
use crate::functions::{
    Functions,
    arguments::{argument, string},
};

const SECOND_NS: i128 = 1_000_000_000;
const DAY_NS: i128 = 86_400 * SECOND_NS;
/// The days from 1 March of the year 0 to the Unix epoch.
const EPOCH_DAYS: i128 = 719_468;
const DAYS_PER_400_YEARS: i128 = 146_097;
/// The layout in which Go prints a time.
const DEFAULT_LAYOUT: &str = "2006-01-02 15:04:05.999999999 -0700 MST";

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
/// The Unix epoch was a Thursday.
const WEEKDAYS: [&str; 7] = [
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
const LAYOUT_ELEMENTS: [(&str, char); 33] = [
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
struct DateTime {
    year: i128,
    /// 0 is January.
    month: usize,
    /// Starts at 1.
    day: i128,
    /// Nanoseconds since the start of the day.
    ns: i128,
}

/// Returns the days from the Unix epoch to 1 March of `year`. In a year that starts in March, the leap day comes last.
fn days_to_march(year: i128) -> i128 {
    year * 365 + year.div_euclid(4) - year.div_euclid(100) + year.div_euclid(400) - EPOCH_DAYS
}

impl DateTime {
    fn from_unix_ns(unix_ns: i128) -> Self {
        let days = unix_ns.div_euclid(DAY_NS);
        // An estimate, which the loops correct.
        let mut year = (days + EPOCH_DAYS) * 400 / DAYS_PER_400_YEARS;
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
            // Counted from March, the months 10 and 11 are January and February of the next year.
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

    fn format_element(&self, specifier: char) -> String {
        let [second, minute, hour] = self.clock();
        let hour_12 = (hour + 11) % 12 + 1;
        let month = MONTHS.get(self.month).copied().unwrap_or_default();
        let weekday = usize::try_from(self.unix_ns().div_euclid(DAY_NS).rem_euclid(7));
        let weekday = weekday.ok().and_then(|day| WEEKDAYS.get(day).copied());
        let weekday = weekday.unwrap_or_default();
        let abbreviate = |name: &str| name.get(..3).unwrap_or_default().to_owned();
        let fraction = format!(".{:09}", self.ns % SECOND_NS);
        match specifier {
            'B' => month.to_owned(),
            'b' => abbreviate(month),
            'A' => weekday.to_owned(),
            'a' => abbreviate(weekday),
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
            'I' => format!("{hour_12:02}"),
            'i' => hour_12.to_string(),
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
fn next_element(layout: &str) -> Option<(char, &str)> {
    let mut elements = LAYOUT_ELEMENTS.iter();
    elements.find_map(|(element, specifier)| Some((*specifier, layout.strip_prefix(element)?)))
}

fn format(mut layout: &str, unix_ns: i128) -> String {
    let time = DateTime::from_unix_ns(unix_ns);
    let mut out = String::new();
    while let Some(c) = layout.chars().next() {
        layout = match next_element(layout) {
            Some((specifier, rest)) => {
                out.push_str(&time.format_element(specifier));
                rest
            }
            None => {
                out.push(c);
                layout.get(c.len_utf8()..).unwrap_or_default()
            }
        };
    }
    out
}

/// Consumes the components of a time from the start of a string.
struct Reader<'t>(&'t str);

impl<'t> Reader<'t> {
    fn take(&mut self, max_chars: usize, predicate: fn(char) -> bool) -> &'t str {
        let end = self
            .0
            .char_indices()
            .take(max_chars)
            .find(|(_, c)| !predicate(*c));
        let max_offset = self
            .0
            .char_indices()
            .nth(max_chars)
            .map_or(self.0.len(), |(offset, _)| offset);
        let (taken, rest) = self
            .0
            .split_at(end.map_or(max_offset, |(offset, _)| offset));
        self.0 = rest;
        taken
    }

    fn number(&mut self, max_digits: usize) -> Option<i128> {
        self.take(max_digits, |c| c.is_ascii_digit()).parse().ok()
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
                let digits = self.take(usize::MAX, |c| c.is_ascii_digit());
                format!("{digits:0<9.9}").parse().unwrap_or(0)
            }
            _ => 0,
        }
    }

    /// Reads a time zone, and returns its offset east of UTC in seconds.
    fn zone(&mut self) -> Option<i128> {
        let sign = match self.take(1, |c| "Z+-".contains(c)) {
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
    let mut time = DateTime {
        year: 1,
        month: 0,
        day: 1,
        ns: 0,
    };
    let (mut hours, mut is_afternoon, mut utc_offset_s) = (0, None, 0);
    while let Some(c) = layout.chars().next() {
        let Some((specifier, rest)) = next_element(layout) else {
            let (literal, rest) = layout.split_at(c.len_utf8());
            reader.skip(literal)?;
            layout = rest;
            continue;
        };
        layout = rest;
        match specifier {
            'B' | 'b' => {
                let name = reader.take(9, |c| c.is_ascii_alphabetic());
                let matches_name = |month: &&str| *month == name || month.get(..3) == Some(name);
                time.month = MONTHS.iter().position(matches_name)?;
            }
            'A' | 'a' | 'Z' => {
                reader.take(9, |c| c.is_ascii_alphabetic());
            }
            'X' | ':' | 'z' | '+' => utc_offset_s = reader.zone()?,
            'Y' => time.year = reader.number(4)?,
            'y' => {
                let year = reader.number(2)?;
                time.year = if year >= 69 { 1900 + year } else { 2000 + year };
            }
            'm' | 'n' => time.month = usize::try_from(reader.number(2)? - 1).ok()?,
            'd' | 'D' | 'e' => {
                reader.take(1, |c| c == ' ');
                time.day = reader.number(2)?;
            }
            'H' | 'I' | 'i' => hours = reader.number(2)?,
            'M' | 'N' => time.ns += reader.number(2)? * 60 * SECOND_NS,
            'S' | 's' => time.ns += reader.number(2)? * SECOND_NS + reader.fraction(),
            'p' | 'P' => {
                let meridiem = reader.take(2, |c| c.is_ascii_alphabetic());
                is_afternoon = Some(meridiem.eq_ignore_ascii_case("pm"));
            }
            'j' => time.day = reader.number(3)?,
            _ => time.ns += reader.fraction(),
        }
    }
    let hours = match is_afternoon {
        None => hours,
        Some(is_afternoon) => hours % 12 + if is_afternoon { 12 } else { 0 },
    };
    time.ns += (hours * 3600 - utc_offset_s) * SECOND_NS;
    let is_valid = time.month < 12 && (1..=366).contains(&time.day);
    (is_valid && reader.0.is_empty()).then(|| time.unix_ns())
}

fn parse_time_value(value: &Value) -> Result<i128, String> {
    let text = string(value)?;
    parse(DEFAULT_LAYOUT, text).ok_or_else(|| format!("invalid time {text:?}"))
}

fn to_time_value(unix_ns: i128) -> Value {
    format(DEFAULT_LAYOUT, unix_ns).into()
}

/// Evaluates a field or method of a time, such as `now.Unix`.
pub(super) fn field(text: &str, key: &str) -> Option<Value> {
    let unix_ns = parse(DEFAULT_LAYOUT, text)?;
    let time = DateTime::from_unix_ns(unix_ns);
    let [second, minute, hour] = time.clock();
    let number = match key {
        "Unix" => unix_ns.div_euclid(SECOND_NS),
        "UnixMilli" => unix_ns.div_euclid(1_000_000),
        "UnixMicro" => unix_ns.div_euclid(1_000),
        "UnixNano" => unix_ns,
        "Year" => time.year,
        "Month" => return Some(time.format_element('B').into()),
        "Weekday" => return Some(time.format_element('A').into()),
        "YearDay" => time.year_day(),
        "Day" => time.day,
        "Hour" => hour,
        "Minute" => minute,
        "Second" => second,
        "Nanosecond" => time.ns % SECOND_NS,
        _ => return None,
    };
    i64::try_from(number).ok().map(Value::from)
}

/// Rounds a duration down to the largest unit that it exceeds.
fn round_duration(ns: u64) -> String {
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

pub(super) const TABLE: FunctionTable = &[
    ("toDate", TWO, |args| {
        let (layout, text) = (string(argument(args, 0))?, string(argument(args, 1))?);
        let parsed = parse(layout, text);
        parsed
            .map(to_time_value)
            .ok_or_else(|| format!("cannot parse {text:?} as {layout:?}"))
    }),
    ("dateModify", TWO, |args| {
        let delta_ns = go_duration::parse(string(argument(args, 0))?)?;
        Ok(to_time_value(
            parse_time_value(argument(args, 1))? + i128::from(delta_ns),
        ))
    }),
    ("unixEpoch", ONE, |args| {
        Ok((parse_time_value(argument(args, 0))?.div_euclid(SECOND_NS))
            .to_string()
            .into())
    }),
    ("duration", ONE, |args| {
        let seconds = u64::try_from(int(argument(args, 0))).unwrap_or(0);
        Ok(go_duration::format(seconds.saturating_mul(1_000_000_000)).into())
    }),
    ("durationRound", ONE, |args| {
        let ns = match argument(args, 0) {
            Value::String(text) => go_duration::parse(text).unwrap_or(0),
            other => int(other),
        };
        Ok(round_duration(ns.unsigned_abs()).into())
    }),
];

/// Adds the functions that need the clock. They use the current time if their argument is not a time.
pub(super) fn register(functions: &mut Functions, now: &Arc<dyn Fn() -> u64 + Send + Sync>) {
    let clock = Arc::clone(now);
    functions.insert("now", Arity::exactly(0), move |_| {
        Ok(to_time_value(clock().into()))
    });
    let clock = Arc::clone(now);
    let time_or_now = move |value: &Value| match value {
        Value::Number(_) => i128::from(int(value)) * SECOND_NS,
        other => parse_time_value(other).unwrap_or_else(|_| clock().into()),
    };
    let to_time = time_or_now.clone();
    functions.insert("date", TWO, move |args| {
        Ok(format(string(argument(args, 0))?, to_time(argument(args, 1))).into())
    });
    let to_time = time_or_now.clone();
    functions.insert("dateInZone", THREE, move |args| {
        require_utc(argument(args, 2))?;
        Ok(format(string(argument(args, 0))?, to_time(argument(args, 1))).into())
    });
    let to_time = time_or_now.clone();
    functions.insert("htmlDate", ONE, move |args| {
        Ok(format("2006-01-02", to_time(argument(args, 0))).into())
    });
    let to_time = time_or_now.clone();
    functions.insert("htmlDateInZone", TWO, move |args| {
        require_utc(argument(args, 1))?;
        Ok(format("2006-01-02", to_time(argument(args, 0))).into())
    });
    let clock = Arc::clone(now);
    functions.insert("ago", ONE, move |args| {
        let ns = (i128::from(clock()) - time_or_now(argument(args, 0))).max(0);
        let seconds = u64::try_from((ns + SECOND_NS / 2) / SECOND_NS).unwrap_or(0);
        Ok(go_duration::format(seconds.saturating_mul(1_000_000_000)).into())
    });
}

fn require_utc(zone: &Value) -> Result<(), String> {
    match string(zone)? {
        "" | "UTC" | "Local" | "GMT" => Ok(()),
        other => Err(format!("time zone {other:?} is not supported; use UTC")),
    }
}
