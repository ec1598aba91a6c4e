use clap::Parser as _;

use super::*;
use crate::cli::{Cli, Command};

#[test]
fn one_instance_is_enough_but_on_eks() {
    let cores = |all: &[Option<u32>]| {
        let named = |(index, cores): (usize, &Option<u32>)| (format!("10.0.0.{index}"), *cores);
        all.iter().enumerate().map(named).collect::<Cores>()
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
