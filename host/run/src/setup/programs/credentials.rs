//! The kubeconfig of a started program.

use std::time::Duration;

use kperf_cluster::{Session, to_kubeconfig};
use kperf_input::common_keys::ProgramSpec;
use kperf_process::exit_code::{Exit, ExitError, OrExit as _};
use kube::config::AuthInfo;

use crate::{setup::apply::at, target::RunTarget};

/// A token for a cluster outlives the run, whereas that of a local control plane ends with its keys.
const CLUSTER_TOKEN_LIFETIME: Duration = Duration::from_hours(24);
const LOCAL_TOKEN_LIFETIME: Duration = Duration::from_hours(365 * 24);

/// The user is the program's service account, its own user on the local control plane, or else the run's user.
pub(super) async fn kubeconfig(
    spec: &ProgramSpec,
    target: &RunTarget,
    session: &Session,
) -> Result<String, ExitError> {
    let mut config = target.config.clone();
    match (spec.service_account_name(), target.control_plane()) {
        (Some(account), control_plane) => {
            let lifetime = control_plane.map_or(CLUSTER_TOKEN_LIFETIME, |_| LOCAL_TOKEN_LIFETIME);
            let cluster = session.cluster();
            let token = cluster.create_token(&account.namespace, &account.name, lifetime);
            let location = format!(
                "{}: cannot get a token of `serviceAccount`, which must exist before the program starts",
                spec.location
            );
            config.auth_info = AuthInfo {
                token: Some(token.await.map_err(at(&location))?.into()),
                ..AuthInfo::default()
            };
        }
        (None, Some(control_plane)) => {
            let user = control_plane.cluster_admin(&spec.name);
            return Ok(user.or_exit(Exit::Target)?.kubeconfig());
        }
        (None, None) => {}
    }
    to_kubeconfig(&config).or_exit(Exit::Failure)
}
