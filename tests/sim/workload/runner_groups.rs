//! Runner groups without a cluster: as local processes, and through the simulator's API.

mod api_coordination;
mod endings;
mod local_processes;
mod split_loads;
