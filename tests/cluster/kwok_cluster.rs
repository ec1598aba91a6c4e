//! The shared control plane in which kwok simulates nodes, pods and VMs.

use std::sync::{LazyLock, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use kperf_control_plane::{ControlPlane, Options, Seed};

/// Seeded with the simulator's default objects, as far as the profiles need them.
static PLANE: LazyLock<RwLock<ControlPlane>> = LazyLock::new(|| {
    let options = options().seed(Seed {
        namespaces: 2,
        pods: 4,
        configmaps: 100,
    });
    RwLock::new(ControlPlane::start(options).unwrap())
});

/// The options of the shared control plane, without the seed, for a test that needs its own instance.
pub(crate) fn options() -> Options {
    Options::full().nodes(2).kubevirt().dedicated()
}

/// Shares the control plane with other tests.
pub(crate) fn lock_shared() -> RwLockReadGuard<'static, ControlPlane> {
    PLANE.read().unwrap_or_else(PoisonError::into_inner)
}

/// Locks the control plane for a test that inspects the whole cluster.
pub(crate) fn lock_exclusive() -> RwLockWriteGuard<'static, ControlPlane> {
    PLANE.write().unwrap_or_else(PoisonError::into_inner)
}
