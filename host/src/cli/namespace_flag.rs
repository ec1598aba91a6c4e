//! Validates the value of `--namespace`.

use kperf_cluster::api::is_namespace_name;

pub(super) fn parse_namespace(text: &str) -> Result<String, &'static str> {
    if is_namespace_name(text) {
        Ok(text.to_owned())
    } else {
        Err(
            "a namespace name has 1 to 63 lower-case letters, digits and '-', and starts and ends with a letter or digit",
        )
    }
}
