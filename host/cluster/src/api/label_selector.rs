//! Evaluates label selectors for objects that the server cannot filter: pod templates and rejected manifests.

use serde_json::Value;

/// `selector` has the syntax of kubectl's `--selector`, and the server has already accepted it.
pub(crate) fn matches(selector: &str, labels: &Value) -> bool {
    let mut is_in_set = false;
    let is_separator = |c: char| {
        is_in_set = c == '(' || (is_in_set && c != ')');
        c == ',' && !is_in_set
    };
    selector
        .split(is_separator)
        .map(str::trim)
        .all(|requirement| requirement.is_empty() || is_satisfied(requirement, labels))
}

fn is_satisfied(requirement: &str, labels: &Value) -> bool {
    let label = |key: &str| labels[key.trim()].as_str();
    if let Some((head, set)) = requirement.split_once('(') {
        let mut words = head.split_whitespace();
        let value = label(words.next().unwrap_or_default());
        let mut members = set.trim_end_matches(')').split(',');
        let is_member = members.any(|member| value == Some(member.trim()));
        is_member == (words.next() == Some("in"))
    } else if let Some((key, value)) = requirement.split_once("!=") {
        label(key) != Some(value.trim())
    } else if let Some((key, value)) = requirement.split_once('=') {
        label(key) == Some(value.trim_start_matches('=').trim())
    } else if let Some(key) = requirement.strip_prefix('!') {
        label(key).is_none()
    } else {
        label(requirement).is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn evaluates_each_operator() {
        let labels = serde_json::json!({"a": "1", "b": "2"});
        for selector in [
            "",
            "a = 1,b==2",
            "a!=2,c!=1",
            "a in (0, 1),b notin (1,3)",
            "a,!c",
        ] {
            assert!(matches(selector, &labels), "{selector}");
        }
        for selector in ["a=1,b=1", "a!=1", "c in (1)", "a notin (0,1)", "c", "!a"] {
            assert!(!matches(selector, &labels), "{selector}");
        }
    }
}
