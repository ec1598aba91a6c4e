//! Arithmetic and integer sequence functions.

use serde_json::{Number, Value};

use super::{ANY, AT_LEAST_ONE, Arity, FunctionTable, ONE, THREE, TWO};
use crate::functions::arguments::{MAX_LENGTH, argument, from_float};
use crate::literal;

/// Converts like sprig's `toInt64`, which parses strings as Go literals.
#[expect(clippy::cast_possible_truncation, reason = "saturating is acceptable")]
pub(in crate::functions) fn int(value: &Value) -> i64 {
    let from_number = |number: &Number| {
        let integer = number.as_i64();
        integer.or_else(|| number.as_f64().map(|float| float as i64))
    };
    match value {
        Value::Number(number) => from_number(number),
        Value::String(text) => match text.rsplit_once('.') {
            Some((integer_part, zeros)) if zeros.bytes().all(|digit| digit == b'0') => {
                literal::number(integer_part).ok()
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
        .ok_or_else(|| format!("length {} must be between 0 and {MAX_LENGTH}", int(value)))
}

fn checked_result(number: Option<i64>) -> Result<Value, String> {
    number
        .map(Value::from)
        .ok_or_else(|| "integer overflow".to_owned())
}

fn checked_division(
    arguments: &[Value],
    operation: fn(i64, i64) -> Option<i64>,
) -> Result<Value, String> {
    if int(argument(arguments, 1)) == 0 {
        return Err("division by zero".to_owned());
    }
    fold(arguments, operation)
}

fn fold(arguments: &[Value], operation: fn(i64, i64) -> Option<i64>) -> Result<Value, String> {
    let mut numbers = arguments.iter().map(int);
    let first = numbers.next().unwrap_or(0);
    checked_result(numbers.try_fold(first, operation))
}

fn fold_floats(arguments: &[Value], operation: fn(f64, f64) -> f64) -> Result<Value, String> {
    let numbers = arguments.iter().map(float);
    from_float(numbers.reduce(operation).unwrap_or(0.0))
}

/// Returns the numbers from `start` up to but excluding `stop`. The list is empty if `step` has the wrong sign.
pub(super) fn range_with_step(start: i64, stop: i64, step: i64) -> Result<Vec<Value>, String> {
    let is_before_stop = |value: i64| {
        if step > 0 { value < stop } else { value > stop }
    };
    let mut numbers = Vec::new();
    let mut next = (step != 0).then_some(start);
    while let Some(number) = next.filter(|value| is_before_stop(*value)) {
        if numbers.len() == MAX_LENGTH {
            return Err(format!("list exceeds the limit of {MAX_LENGTH} numbers"));
        }
        numbers.push(Value::from(number));
        next = number.checked_add(step);
    }
    Ok(numbers)
}

/// Returns a space-separated sequence of numbers, with the arguments of the shell command `seq`.
fn sequence(args: &[Value]) -> Result<Value, String> {
    let numbers: Vec<i64> = args.iter().map(int).collect();
    let (start, step, end) = match numbers.as_slice() {
        [end] => (1, if *end < 1 { -1 } else { 1 }, *end),
        [start, end] => (*start, if end < start { -1 } else { 1 }, *end),
        [start, step, end] => (*start, *step, *end),
        _ => return Ok("".into()),
    };
    let stop = end.saturating_add(if end < start { -1 } else { 1 });
    let numbers = range_with_step(start, stop, step)?;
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
        let (integer_part, fraction) = text.split_once('.').unwrap_or((&text, ""));
        Some(Self {
            digits: format!("{integer_part}{fraction}").parse().ok()?,
            places: u32::try_from(fraction.len()).ok()?,
        })
    }

    fn scaled(self, places: u32) -> Option<i128> {
        let factor = 10_i128.checked_pow(places.checked_sub(self.places)?)?;
        self.digits.checked_mul(factor)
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
                let numerator = self.scaled(places + PLACES)?;
                let denominator = other.scaled(places)?;
                let rounding = denominator.abs() / 2 * numerator.signum();
                (
                    (numerator.checked_add(rounding)?).checked_div(denominator)?,
                    PLACES,
                )
            }
            '-' => (self.scaled(places)? - other.scaled(places)?, places),
            _ => (self.scaled(places)? + other.scaled(places)?, places),
        };
        Some(Self { digits, places })
    }
}

fn fold_decimals(args: &[Value], operator: char) -> Result<Value, String> {
    let mut numbers = args.iter().map(float);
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

fn round(args: &[Value]) -> Result<Value, String> {
    let places = i32::try_from(int(argument(args, 1)).clamp(-300, 300)).unwrap_or(0);
    let round_up_from = args.get(2).map_or(0.5, float);
    let scale = 10_f64.powi(places);
    let scaled = float(argument(args, 0)) * scale;
    let rounded = match scaled.fract() >= round_up_from {
        true => scaled.ceil(),
        false => scaled.floor(),
    };
    from_float(rounded / scale)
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

pub(super) const TABLE: FunctionTable = &[
    ("add", ANY, |args| fold(args, i64::checked_add)),
    ("add1", ONE, |args| {
        checked_result(int(argument(args, 0)).checked_add(1))
    }),
    ("sub", TWO, |args| fold(args, i64::checked_sub)),
    ("mul", AT_LEAST_ONE, |args| fold(args, i64::checked_mul)),
    ("div", TWO, |args| checked_division(args, i64::checked_div)),
    ("mod", TWO, |args| checked_division(args, i64::checked_rem)),
    ("max", AT_LEAST_ONE, |args| {
        fold(args, |a, b| Some(a.max(b)))
    }),
    ("min", AT_LEAST_ONE, |args| {
        fold(args, |a, b| Some(a.min(b)))
    }),
    ("maxf", AT_LEAST_ONE, |args| fold_floats(args, f64::max)),
    ("minf", AT_LEAST_ONE, |args| fold_floats(args, f64::min)),
    ("addf", ANY, |args| fold_decimals(args, '+')),
    ("add1f", ONE, |args| {
        fold_decimals(&[argument(args, 0).clone(), 1.into()], '+')
    }),
    ("subf", AT_LEAST_ONE, |args| fold_decimals(args, '-')),
    ("mulf", AT_LEAST_ONE, |args| fold_decimals(args, '*')),
    ("divf", AT_LEAST_ONE, |args| fold_decimals(args, '/')),
    ("ceil", ONE, |args| {
        from_float(float(argument(args, 0)).ceil())
    }),
    ("floor", ONE, |args| {
        from_float(float(argument(args, 0)).floor())
    }),
    ("round", Arity { min: 2, max: 3 }, round),
    ("int", ONE, |args| Ok(int(argument(args, 0)).into())),
    ("int64", ONE, |args| Ok(int(argument(args, 0)).into())),
    ("float64", ONE, |args| from_float(float(argument(args, 0)))),
    ("atoi", ONE, |args| {
        let text = argument(args, 0).as_str().unwrap_or_default();
        Ok(text.parse::<i64>().unwrap_or(0).into())
    }),
    ("toDecimal", ONE, |args| {
        let octal = argument(args, 0).to_string();
        let octal = i64::from_str_radix(octal.trim_matches('"'), 8);
        Ok(octal.unwrap_or(0).into())
    }),
    ("until", ONE, |args| {
        let count = int(argument(args, 0));
        Ok(range_with_step(0, count, if count < 0 { -1 } else { 1 })?.into())
    }),
    ("untilStep", THREE, |args| {
        let [start, stop, step] = [0, 1, 2].map(|index| int(argument(args, index)));
        Ok(range_with_step(start, stop, step)?.into())
    }),
    ("seq", ANY, sequence),
];
