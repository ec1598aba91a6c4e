use clap::Parser as _;

use super::*;
use crate::cli::{Cli, Command};

#[test]
fn warmup_needs_one_apiserver_with_enough_cores_two_on_eks() {
    let cores = |counts: &[Option<u32>]| {
        let with_address =
            |(index, cores): (usize, &Option<u32>)| (format!("10.0.0.{index}"), *cores);
        counts
            .iter()
            .enumerate()
            .map(with_address)
            .collect::<Cores>()
    };
    let cli = Cli::try_parse_from(["kperf-host", "warmup"]).unwrap();
    let Command::Warmup(mut args) = cli.command else {
        panic!("expected the warmup command");
    };
    assert!(args.is_ready(&cores(&[Some(2), Some(8)])));
    assert!(!args.is_ready(&cores(&[Some(7), None])));
    assert!(!args.is_ready(&cores(&[])));
    args.eks = true;
    assert!(!args.is_ready(&cores(&[Some(2), Some(8)])));
    assert!(args.is_ready(&cores(&[Some(9), Some(8)])));
}
