//! Tests of the tracker against the simulator and against a scripted server.

mod against_simulator;
mod errors;
mod fixtures;
mod recovery;
mod scripted_server;
