//! Finds the variables whose whole effect on a configuration file is replaced by `--set KEY.PATH=VALUE`.

use serde_json::Value;

/// Each variable needs another rendering of the file.
const MAX_VARIABLES: usize = 32;

/// `render` returns the file for some variables, before and after the overrides.
pub(crate) fn warnings<'a>(
    names: impl Iterator<Item = &'a String>,
    variables: &Value,
    render: impl Fn(&Value) -> Option<(Value, Value)>,
) -> Vec<String> {
    let Some((original, overridden)) = render(variables) else {
        return Vec::new();
    };
    let warning = |name: &String| {
        let mut changed = variables.clone();
        let value = changed.get_mut(name)?;
        *value = other_value(value)?;
        let (before, after) = render(&changed)?;
        (before != original && after == overridden).then(|| {
            format!("the variable {name} has no effect: every value that uses it is overridden; remove one of the settings")
        })
    };
    names.take(MAX_VARIABLES).filter_map(warning).collect()
}

/// A number changes by enough to survive an integer division.
fn other_value(value: &Value) -> Option<Value> {
    Some(match value {
        Value::Bool(value) => (!value).into(),
        Value::Number(number) => number.as_i64()?.checked_mul(2)?.checked_add(1)?.into(),
        Value::String(text) => format!("1{text}").into(),
        _ => return None,
    })
}
