//! Finds the variables whose whole effect on a configuration file is replaced by `--set KEY.PATH=VALUE`.

use serde_json::Value;

/// Each variable needs two more renderings of the file.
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
    // Returns whether another value changes the file before the overrides, and after them.
    let probe = |name: &str, value: Value| {
        let mut changed = variables.clone();
        *changed.get_mut(name)? = value;
        let (before, after) = render(&changed)?;
        Some((before != original, after != overridden))
    };
    let is_overridden = |name: &&String| {
        let values = other_values(&variables[name.as_str()]).into_iter();
        let (before, after): (Vec<bool>, Vec<bool>) =
            values.filter_map(|value| probe(name, value)).unzip();
        before.contains(&true) && !after.contains(&true)
    };
    names
        .take(MAX_VARIABLES)
        .filter(is_overridden)
        .map(|name| format!("the variable {name} has no effect: every value that uses it is overridden; remove one of the settings"))
        .collect()
}

/// Returns a lower and a higher value, because a template may compare the variable.
fn other_values(value: &Value) -> Vec<Value> {
    match (value, value.as_i64()) {
        (_, Some(number)) => vec![0.into(), number.saturating_mul(2).saturating_add(1).into()],
        (Value::Bool(value), _) => vec![(!value).into()],
        (Value::String(text), _) => vec!["".into(), format!("1{text}").into()],
        _ => Vec::new(),
    }
}
