//! Parses the addresses of components. Their parts become paths on the API server, so the syntax is strict.

use http::{Uri, uri::PathAndQuery};
use kperf_cluster::{
    api::is_namespace_name,
    observe::{Address, ComponentSpec, ObjectName, Source},
};
use kperf_process::exit_code::{ExitError, bail_usage};
use kperf_variables::Variables;
use serde_json::Map;

/// An address, with the settings that its text implies.
pub(super) struct Location {
    pub(super) address: Address,
    pub(super) is_https: Option<bool>,
    pub(super) path: Option<String>,
}

pub(super) fn parse_url(text: &str) -> Result<Location, &'static str> {
    const EXPECTED: &str = "must be a URL such as http://HOST:8080/metrics";
    let uri: Uri = text.parse().map_err(|_| EXPECTED)?;
    let authority = uri.authority().ok_or(EXPECTED)?;
    if authority.as_str().contains('@') {
        return Err("must not contain a user name or password");
    }
    let has_valid_port = authority.port().is_some() || authority.host() == authority.as_str();
    if !has_valid_port || authority.host().is_empty() || authority.host().contains('$') {
        return Err(EXPECTED);
    }
    let has_path = text.matches('/').count() > 2 || uri.query().is_some();
    Ok(Location {
        address: Address::Host(authority.clone()),
        is_https: Some(parse_scheme(uri.scheme_str().unwrap_or_default()).map_err(|_| EXPECTED)?),
        path: uri
            .path_and_query()
            .filter(|_| has_path)
            .map(ToString::to_string),
    })
}

/// Parses `NAMESPACE/[SCHEME:]NAME[:PORT]`, the value of the key `service` or `pod`.
pub(super) fn parse_object_port(key: &str, text: &str) -> Result<Location, &'static str> {
    const EXPECTED: &str = "must be NAMESPACE/NAME or NAMESPACE/NAME:PORT";
    let (namespace, rest) = text.split_once('/').ok_or(EXPECTED)?;
    let (is_https, name, port) = match rest.split(':').collect::<Vec<_>>()[..] {
        [name] => (None, name, ""),
        [name, port] => (None, name, port),
        [scheme @ ("http" | "https"), name, port] => (Some(scheme == "https"), name, port),
        _ => return Err(EXPECTED),
    };
    let name = parse_object(&format!("{namespace}/{name}")).map_err(|_| EXPECTED)?;
    let port = (!port.is_empty()).then(|| parse_port(port)).transpose()?;
    let address = match key {
        "service" => Address::Service { name, port },
        _ => Address::Pod { name, port },
    };
    Ok(Location {
        address,
        is_https,
        path: None,
    })
}

pub(crate) fn parse_object(text: &str) -> Result<ObjectName, &'static str> {
    let (namespace, name) = text.split_once('/').unwrap_or_default();
    let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    let is_label = |label: &str| !label.is_empty() && label.chars().all(is_allowed);
    if !with_sample_scope(name).split('.').all(is_label) {
        return Err("must be NAMESPACE/NAME");
    }
    Ok(ObjectName {
        namespace: parse_namespace(namespace)?,
        name: name.to_owned(),
    })
}

pub(super) fn parse_namespace(text: &str) -> Result<String, &'static str> {
    let is_valid = is_namespace_name(&with_sample_scope(text));
    is_valid.then(|| text.to_owned()).ok_or("invalid namespace")
}

pub(super) fn parse_selector(text: &str) -> Result<String, &'static str> {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_./=!,()<> ".contains(c);
    let is_valid = with_sample_scope(text).chars().all(is_allowed);
    is_valid
        .then(|| text.to_owned())
        .ok_or("must be a label selector such as app=web")
}

pub(super) fn parse_port(text: &str) -> Result<String, &'static str> {
    let is_valid = is_namespace_name(text)
        && (text.contains(char::is_alphabetic) || matches!(text.parse::<u16>(), Ok(1..)));
    is_valid
        .then(|| text.to_owned())
        .ok_or("the port must be a name, or a number from 1 to 65535")
}

/// Returns whether the scheme is HTTPS.
pub(super) fn parse_scheme(text: &str) -> Result<bool, &'static str> {
    matches!(text, "http" | "https")
        .then_some(text == "https")
        .ok_or("must be http or https")
}

pub(super) fn parse_path(text: &str) -> Result<String, &'static str> {
    let is_valid = text.parse::<PathAndQuery>().is_ok_and(|parsed| {
        text.starts_with('/') && !parsed.path().contains("..") && !parsed.path().contains('%')
    });
    is_valid
        .then(|| text.to_owned())
        .ok_or("must be a path such as /metrics, without `..` or `%`")
}

/// `$namespace` and `$run` have no values until the run starts.
fn with_sample_scope(text: &str) -> String {
    Variables::new(Map::new(), "a", "a").substitute_declared_text(text)
}

/// Substitutes `$namespace` and `$run` in the namespaces, names and selectors of components.
pub fn substitute_run_scope(
    specs: &mut [ComponentSpec],
    namespace: Option<&str>,
    run: &str,
) -> Result<(), ExitError> {
    let variables = Variables::new(Map::new(), namespace.unwrap_or("$namespace"), run);
    for spec in specs {
        let mut texts = Vec::new();
        match &mut spec.source {
            Source::Kubelets(pods) => texts.extend([&mut pods.namespace, &mut pods.selector]),
            Source::Process(_) => {}
            Source::Endpoint(endpoint) => {
                let mut objects = Vec::from_iter(&mut endpoint.service_account);
                match &mut endpoint.address {
                    Address::Host(_) | Address::Process(_) | Address::ApiServer => {}
                    Address::Service { name, .. } | Address::Pod { name, .. } => objects.push(name),
                    Address::Pods { pods, .. } => {
                        texts.extend([&mut pods.namespace, &mut pods.selector])
                    }
                }
                for object in objects {
                    texts.extend([&mut object.namespace, &mut object.name]);
                }
            }
        }
        for text in texts {
            *text = variables.substitute_declared_text(text);
            if text.contains('$') {
                bail_usage!(
                    "component {} uses `$namespace`, but this run has no namespace; write the name of the namespace instead",
                    spec.name
                );
            }
        }
    }
    Ok(())
}
