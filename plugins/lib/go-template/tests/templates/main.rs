//! Tests of the template engine, and of its compatibility with the original tools.

mod cluster_loader_compatibility;
mod go_compatibility;
mod kube_burner_compatibility;
mod rendering;
