//! Validates an incident before anything is created. Runs, dry runs and `validate` all use these checks.

use std::net::Ipv6Addr;

use kperf_sdk::benchmark::prelude::*;
use thresholds::is_on_components;

use crate::{
    config::{DisruptionKind, Incident},
    load_kinds,
    names::code,
    objects_config::Objects,
    slow_webhooks::{self, WebhookConfig},
    timeline,
};

/// These match how the timeline starts the loads and the commands.
const RUNNERS: u32 = 1;
const EXPAND_ENV_VARS: bool = false;

pub(crate) fn check(incident: &Incident, is_dry_run: bool) -> Result<(), Failure> {
    // A dry run only warns, because the command line of the real run may still provide the missing setting.
    let reject_or_warn = |key: String, message: String| {
        if is_dry_run {
            findings::warning(code::DRY_RUN, &format!("{key}: {message}"));
            return Ok(());
        }
        Err(Failure::invalid_config(key, message))
    };
    let periods = incident.periods;
    let seconds = periods.before + periods.during + periods.after;
    workload::check_restart(Some(seconds as f64))?;
    for (index, load) in incident.loads.iter().enumerate() {
        let key = format!("loads[{index}]");
        let thresholds_key = format!("{key}.thresholds");
        if load.thresholds.iter().any(|text| is_on_components(text)) {
            let message = "components are observed during the whole run; move the threshold to the top-level `thresholds`";
            return Err(Failure::invalid_config(&thresholds_key, message));
        }
        // No phase exists yet, so this call only validates the expressions.
        run::evaluate("", &load.thresholds, None).map_err(at_key(&thresholds_key))?;
        let profile = timeline::measured_profile(load, periods).to_string();
        load::validate(&load.name, &profile, RUNNERS).map_err(at_key(&key))?;
    }
    let setup = run::describe_setup();
    for (index, disruption) in incident.disruptions.iter().enumerate() {
        let key = format!("disruptions[{index}]");
        match &disruption.kind {
            DisruptionKind::Load(spec) => {
                let profile = timeline::disruption_profile(spec, periods).to_string();
                load::validate(&disruption.name, &profile, RUNNERS).map_err(at_key(&key))?;
            }
            DisruptionKind::Objects(objects) => check_names(&key, objects, periods.during)?,
            DisruptionKind::Command(command) => {
                let key = format!("{key}.command");
                match run::validate_command(command, EXPAND_ENV_VARS) {
                    Err(failure) if failure.code == "denied" => {
                        reject_or_warn(key, failure.message)?;
                    }
                    result => result.map_err(at_key(&key))?,
                }
            }
            DisruptionKind::Webhook(WebhookConfig {
                converts: Some(name),
                ..
            }) if !setup.crds.contains(name) => {
                return Err(Failure::invalid_config(
                    key,
                    slow_webhooks::existing_crd_message(name),
                ));
            }
            DisruptionKind::Webhook(webhook) if !is_host_and_port(&webhook.address) => {
                let key = format!("{key}.webhook.address");
                return Err(Failure::invalid_config(key, "must be HOST or HOST:PORT"));
            }
            DisruptionKind::Webhook(_) if slow_webhooks::are_unsupported() => {
                let message = "the target does not support admission webhooks; the simulator has none, so run this \
                               incident against a real API server";
                reject_or_warn(format!("{key}.webhook"), message.to_owned())?;
            }
            DisruptionKind::Webhook(_) => {}
        }
    }
    match incident.check_size(setup.total_bytes) {
        // Such a file is meant to be run with `--set disposable=true`.
        Err(failure) if incident.disposable == Some(false) => {
            reject_or_warn("disposable".to_owned(), failure.message)?;
        }
        result => result?,
    }
    // A dry run may target the simulator, which lacks the custom resources of the real cluster.
    match find_unknown_kind(incident) {
        Some((key, message)) => reject_or_warn(key, message),
        None => Ok(()),
    }
}

/// An empty address selects the default.
fn is_host_and_port(address: &str) -> bool {
    let host = match address.rsplit_once(':') {
        Some((host, port)) if !address.ends_with(']') => {
            if host.is_empty() || port.parse::<u16>().is_err() {
                return false;
            }
            host
        }
        _ => address,
    };
    match host.strip_prefix('[').and_then(|ip| ip.strip_suffix(']')) {
        Some(ip) => ip.parse::<Ipv6Addr>().is_ok(),
        None => host
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_')),
    }
}

/// Converts a validation failure from the host into a configuration error at `key`.
fn at_key(key: &str) -> impl Fn(Failure) -> Failure {
    move |failure| match &*failure.code {
        "invalid" | "not-found" => Failure::invalid_config(key, failure.message),
        _ => failure,
    }
}

fn check_names(key: &str, objects: &Objects, seconds: u64) -> Result<(), Failure> {
    if objects.has_duplicate_names(seconds) {
        let message = "all objects would have the same name; put `$index` into `metadata.name`";
        return Err(Failure::invalid_config(format!("{key}.manifest"), message));
    }
    Ok(())
}

/// Returns the config key and an error message for the first kind that the server does not serve and the file does not
/// define.
fn find_unknown_kind(incident: &Incident) -> Option<(String, String)> {
    let mut kinds = Vec::new();
    for (index, load) in incident.loads.iter().enumerate() {
        kinds.extend(load_kinds::find(&format!("loads[{index}]"), &load.spec));
    }
    // A command may install a CRD, so the kinds of the disruptions are then not checked.
    let has_command = incident
        .disruptions
        .iter()
        .any(|disruption| matches!(disruption.kind, DisruptionKind::Command(_)));
    let mut crds = Vec::new();
    for (index, disruption) in incident
        .disruptions
        .iter()
        .enumerate()
        .filter(|_| !has_command)
    {
        let key = format!("disruptions[{index}]");
        match &disruption.kind {
            DisruptionKind::Load(spec) => kinds.extend(load_kinds::find(&key, spec)),
            DisruptionKind::Objects(objects) => {
                let kind = Kind::from(&workload::manifest::Kind::from_manifest(&objects.manifest));
                crds.extend((kind.kind == "CustomResourceDefinition").then_some(objects));
                kinds.push((format!("{key}.manifest"), kind));
            }
            _ => {}
        }
    }
    kinds.into_iter().find_map(|(key, kind)| {
        // Only the first manifest of an entry is known here. Its other CRDs may define any kind.
        let is_defined = crds.iter().any(|crd| {
            crd.count(incident.periods.during) > 1
                || crd.manifest["spec"]["names"]["kind"] == *kind.kind
        });
        let failure = cluster::discover(&kind).err()?;
        (!is_defined && failure.code == "no-such-kind").then_some((key, failure.message))
    })
}
