//! Derives the permissions of the runners' service account.

use kperf_cluster::access::{authorization_gate::Access, grant::Grant, policy::Policy};
use kperf_process::exit_code::{Exit, ExitError, OrExit as _};

use crate::load::{phases::PreparedPhase, required_grants};

/// Replaces the scope `_run`, which RBAC cannot express, with each of the run's namespaces.
pub(super) fn expand_run_scope(grants: Vec<Grant>, policy: &Policy) -> Vec<Grant> {
    let (scoped, mut grants): (Vec<_>, Vec<_>) = grants.into_iter().partition(Grant::is_run_scoped);
    for namespace in policy.run_namespaces() {
        let scoped = scoped.iter().cloned();
        grants.extend(scoped.map(|grant| grant.with_run_namespace(namespace)));
    }
    grants
}

/// The permissions for the runners' service account: the user's grants, plus those that built-in generators need. The
/// declared grants of a third-party generator are added only in a benchmark's group, whose host authorises each of
/// them. In the user's group, the user's grants already cover them. Also returns a warning for each generator whose
/// permissions cannot be derived.
pub fn service_account_grants(
    user_grants: Vec<Grant>,
    policy: &Policy,
    phases: &[PreparedPhase],
    in_benchmark: bool,
) -> Result<(Vec<Grant>, Vec<String>), ExitError> {
    let mut grants = expand_run_scope(user_grants, policy);
    let (mut others, mut warnings) = (Vec::new(), Vec::new());
    let entries = phases.iter().flat_map(|phase| &phase.generators);
    if entries.clone().any(|entry| entry.user.is_some()) {
        grants.push("impersonate:users".parse().or_exit(Exit::Usage)?);
    }
    for entry in entries.filter(|entry| entry.plugin.is_trusted() || in_benchmark) {
        match required_grants::declared_by(entry)? {
            Some(mut declared) => {
                declared
                    .retain(|grant| entry.plugin.is_trusted() || grant.to_rbac_rule().is_some());
                grants.extend(expand_run_scope(declared, policy));
            }
            None if entry.plugin.is_trusted() => others.push(entry),
            None => {}
        }
    }
    for entry in others {
        let current_access = Access {
            policy: Policy {
                grants: grants.clone(),
                ..Policy::default()
            },
            ..Access::default()
        };
        let missing = required_grants::missing_grants(entry, &current_access)?;
        grants.extend(missing.grants);
        if let Some(request) = missing.paths.first() {
            warnings.push(format!(
                "{}: no RBAC permission can be derived for `{}`; for runners in a cluster, set `serviceAccount` to an account that may send this request",
                entry.location,
                kperf_text::one_line(request, 200)
            ));
        }
    }
    grants.sort();
    grants.dedup();
    Ok((grants, warnings))
}
