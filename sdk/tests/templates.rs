//! Runs the unit tests of the projects that `plugin new` creates, without building the SDK again for each.

#[path = "../template/benchmark/src/lib.rs"]
mod benchmark;
#[path = "../template/exporter/src/lib.rs"]
mod exporter;
#[path = "../template/generator/src/lib.rs"]
mod generator;
#[path = "../template/tool/src/lib.rs"]
mod tool;
