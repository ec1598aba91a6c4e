//! Arithmetic and integer sequence functions.

use serde_json::{Number, Value};

use super::{ANY, Arity, ONE, SOME, THREE, TWO, Table};
use crate::functions::arguments::{MAX_LENGTH, argument, from_float};
use crate::literal;

/// Converts like sprig's `toInt64`, which parses strings as Go literals.
#[expect(clippy::cast_possible_truncation, reason = "saturating is acceptable")]
pub(in crate::functions) fn int(value: &Value) -> i64 {
    let of_number = |number: &Number| {
        let whole = number.as_i64();
        whole.or_else(|| number.as_f64().map(|float| float as i64))
    };
    match value {
        Value::Number(number) => of_number(number),
        Value::String(text) => match text.rsplit_once('.') {
            Some((whole, zeros)) if zeros.bytes().all(|digit| digit == b'0') => {
                literal::number(whole).ok()
            }
            _ => literal::number(text).ok(),
        }
        .and_then(|value| value.as_i64()),
        Value::Bool(value) => Some(i64::from(*value)),
        _ => None,
    }
    .unwrap_or(0)
}

/// Converts like sprig's `toFloat64`.
pub(super) fn float(value: &Value) -> f64 {
    match value {
        Value::Number(number) => number.as_f64().unwrap_or(0.0),
        Value::String(text) => text.parse().unwrap_or(0.0),
        Value::Bool(value) => f64::from(u8::from(*value)),
        _ => 0.0,
    }
}

pub(super) fn length(value: &Value) -> Result<usize, String> {
    usize::try_from(int(value))
        .ok()
        .filter(|length| *length <= MAX_LENGTH)
        .ok_or_else(|| format!("{} must be between 0 and {MAX_LENGTH}", int(value)))
}

fn whole(number: Option<i64>) -> Result<Value, String> {
    number
        .map(Value::from)
        .ok_or_else(|| "integer overflow or division by zero".to_owned())
}

fn fold(arguments: &[Value], with: fn(i64, i64) -> Option<i64>) -> Result<Value, String> {
    let mut numbers = arguments.iter().map(int);
    let first = numbers.next().unwrap_or(0);
    whole(numbers.try_fold(first, with))
}

fn fold_floats(arguments: &[Value], with: fn(f64, f64) -> f64) -> Result<Value, String> {
    let numbers = arguments.iter().map(float);
    from_float(numbers.reduce(with).unwrap_or(0.0))
}

/// Returns the numbers from `start` up to but excluding `stop`. The list is empty if `step` has the wrong sign.
pub(super) fn steps(start: i64, stop: i64, step: i64) -> Result<Vec<Value>, String> {
    let is_ahead = |at: i64| {
        if step > 0 { at < stop } else { at > stop }
    };
    let mut numbers = Vec::new();
    let mut at = Some(start).filter(|_| step != 0);
    while let Some(number) = at.filter(|at| is_ahead(*at)) {
        if numbers.len() == MAX_LENGTH {
            return Err(format!("list exceeds the limit of {MAX_LENGTH} numbers"));
        }
        numbers.push(Value::from(number));
        at = number.checked_add(step);
    }
    Ok(numbers)
}

/// Returns a space-separated sequence of numbers, with the arguments of the shell command `seq`.
fn sequence(all: &[Value]) -> Result<Value, String> {
    let numbers: Vec<i64> = all.iter().map(int).collect();
    let (start, step, end) = match numbers.as_slice() {
        [end] => (1, if *end < 1 { -1 } else { 1 }, *end),
        [start, end] => (*start, if end < start { -1 } else { 1 }, *end),
        [start, step, end] => (*start, *step, *end),
        _ => return Ok("".into()),
    };
    let beyond = end.saturating_add(if end < start { -1 } else { 1 });
    let numbers = steps(start, beyond, step)?;
    let numbers: Vec<String> = numbers.iter().map(Value::to_string).collect();
    Ok(numbers.join(" ").into())
}

/// A decimal number, free of binary rounding errors: 0.1 + 0.2 is exactly 0.3.
#[derive(Clone, Copy)]
struct Decimal {
    digits: i128,
    /// Number of decimal places.
    places: u32,
}

impl Decimal {
    /// Returns `None` if the value is too large or too small.
    fn new(value: f64) -> Option<Self> {
        let text = value.to_string();
        let (whole, fraction) = text.split_once('.').unwrap_or((&text, ""));
        Some(Self {
            digits: format!("{whole}{fraction}").parse().ok()?,
            places: u32::try_from(fraction.len()).ok()?,
        })
    }

    fn scaled(self, places: u32) -> Option<i128> {
        let more = 10_i128.checked_pow(places.checked_sub(self.places)?)?;
        self.digits.checked_mul(more)
    }

    fn calculate(self, operator: char, other: Self) -> Option<Self> {
        /// Decimal places in the result of a division.
        const PLACES: u32 = 16;
        let places = self.places.max(other.places);
        let (digits, places) = match operator {
            '*' => (
                self.digits.checked_mul(other.digits)?,
                self.places + other.places,
            ),
            '/' => {
                let over = self.scaled(places + PLACES)?;
                let under = other.scaled(places)?;
                let rounding = under.abs() / 2 * over.signum();
                ((over.checked_add(rounding)?).checked_div(under)?, PLACES)
            }
            '-' => (self.scaled(places)? - other.scaled(places)?, places),
            _ => (self.scaled(places)? + other.scaled(places)?, places),
        };
        Some(Self { digits, places })
    }
}

fn decimal(all: &[Value], operator: char) -> Result<Value, String> {
    let mut numbers = all.iter().map(float);
    let mut result = numbers.next().unwrap_or(0.0);
    for number in numbers {
        if operator == '/' && number == 0.0 {
            return Err("decimal division by 0".to_owned());
        }
        let exact = Decimal::new(result)
            .zip(Decimal::new(number))
            .and_then(|(result, number)| result.calculate(operator, number))
            .and_then(|exact| format!("{}e-{}", exact.digits, exact.places).parse().ok());
        result = exact.unwrap_or_else(|| match operator {
            '*' => result * number,
            '/' => result / number,
            '-' => result - number,
            _ => result + number,
        });
    }
    from_float(result)
}

fn rounded(all: &[Value]) -> Result<Value, String> {
    let places = i32::try_from(int(argument(all, 1)).clamp(-300, 300)).unwrap_or(0);
    let from = all.get(2).map_or(0.5, float);
    let scale = 10_f64.powi(places);
    let scaled = float(argument(all, 0)) * scale;
    let whole = match scaled.fract() >= from {
        true => scaled.ceil(),
        false => scaled.floor(),
    };
    from_float(whole / scale)
}

/// Truncates a number to its lowest byte, as Go does for the octets of an IP address.
#[expect(
    clippy::cast_possible_truncation,
    reason = "only the lowest byte is needed"
)]
#[expect(clippy::cast_sign_loss, reason = "only the lowest byte is needed")]
pub(in crate::functions) fn byte(number: i64) -> u8 {
    number as u8
}

pub(super) const TABLE: Table = &[
    ("add", ANY, |all| fold(all, i64::checked_add)),
    ("add1", ONE, |all| {
        whole(int(argument(all, 0)).checked_add(1))
    }),
    ("sub", TWO, |all| fold(all, i64::checked_sub)),
    ("mul", SOME, |all| fold(all, i64::checked_mul)),
    ("div", TWO, |all| fold(all, i64::checked_div)),
    ("mod", TWO, |all| fold(all, i64::checked_rem)),
    ("max", SOME, |all| fold(all, |a, b| Some(a.max(b)))),
    ("min", SOME, |all| fold(all, |a, b| Some(a.min(b)))),
    ("maxf", SOME, |all| fold_floats(all, f64::max)),
    ("minf", SOME, |all| fold_floats(all, f64::min)),
    ("addf", ANY, |all| decimal(all, '+')),
    ("add1f", ONE, |all| {
        decimal(&[argument(all, 0).clone(), 1.into()], '+')
    }),
    ("subf", SOME, |all| decimal(all, '-')),
    ("mulf", SOME, |all| decimal(all, '*')),
    ("divf", SOME, |all| decimal(all, '/')),
    ("ceil", ONE, |all| {
        from_float(float(argument(all, 0)).ceil())
    }),
    ("floor", ONE, |all| {
        from_float(float(argument(all, 0)).floor())
    }),
    ("round", Arity { min: 2, max: 3 }, rounded),
    ("int", ONE, |all| Ok(int(argument(all, 0)).into())),
    ("int64", ONE, |all| Ok(int(argument(all, 0)).into())),
    ("float64", ONE, |all| from_float(float(argument(all, 0)))),
    ("atoi", ONE, |all| {
        let text = argument(all, 0).as_str().unwrap_or_default();
        Ok(text.parse::<i64>().unwrap_or(0).into())
    }),
    ("toDecimal", ONE, |all| {
        let octal = argument(all, 0).to_string();
        let octal = i64::from_str_radix(octal.trim_matches('"'), 8);
        Ok(octal.unwrap_or(0).into())
    }),
    ("until", ONE, |all| {
        let count = int(argument(all, 0));
        Ok(steps(0, count, if count < 0 { -1 } else { 1 })?.into())
    }),
    ("untilStep", THREE, |all| {
        let [start, stop, step] = [0, 1, 2].map(|index| int(argument(all, index)));
        Ok(steps(start, stop, step)?.into())
    }),
    ("seq", ANY, sequence),
];
