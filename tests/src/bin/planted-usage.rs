//! A program with a known resource usage, for the tests of started programs.
//!
//! It does some work at its start, and more work once the file `go` exists. It then writes its peak memory in KiB to the file `done`.

use std::{env, fs, hint::black_box, path::Path, process::Command, thread, time::Duration};

use anyhow::Context as _;

const MIB: usize = 1 << 20;

fn main() -> anyhow::Result<()> {
    if env::args().nth(1).as_deref() == Some("child") {
        return burn_until(0.5);
    }
    touch(400 * MIB)?;
    burn_until(0.5)?;
    eprintln!("up");
    while !Path::new("go").exists() {
        thread::sleep(Duration::from_millis(50));
    }
    let start = cpu_seconds()?;
    let peak_kib = touch(200 * MIB)?;
    Command::new(env::current_exe()?).arg("child").status()?;
    burn_until(start + 1.0)?;
    fs::write("done", peak_kib)?;
    loop {
        thread::park();
    }
}

/// Returns the resident memory while the bytes are in use.
fn touch(bytes: usize) -> anyhow::Result<String> {
    let _memory = black_box(vec![1_u8; bytes]);
    let status = fs::read_to_string("/proc/self/status")?;
    let mut words = status
        .split_whitespace()
        .skip_while(|word| *word != "VmRSS:");
    Ok(words.nth(1).context("no VmRSS")?.to_owned())
}

fn burn_until(seconds: f64) -> anyhow::Result<()> {
    while cpu_seconds()? < seconds {}
    Ok(())
}

fn cpu_seconds() -> anyhow::Result<f64> {
    let text = fs::read_to_string("/proc/self/schedstat")?;
    Ok(text.split(' ').next().unwrap_or_default().parse::<f64>()? / 1e9)
}
