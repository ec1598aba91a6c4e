//! WASI 0.2 for plugins: wasmtime's implementation, without environment variables or stdin. Files and sockets are not
//! available; see `denied_imports.rs`.

use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};
use wasmtime::component::{HasData, HasSelf, Linker, ResourceTable};
use wasmtime_wasi::{
    WasiCtx, WasiCtxBuilder, WasiCtxView, WasiView,
    cli::{WasiCli, WasiCliView as _},
    clocks::{WasiClocks, WasiClocksView as _},
    p2::bindings::{cli, clocks, io, random},
    random::WasiRandom,
};

use crate::instance_state::Guest;

mod clock;
mod nonblocking_io;
mod stdio;

pub(crate) use self::{
    clock::Clock,
    stdio::{CapturedStream, Tail},
};

/// Seed for the random numbers of an instance. It is different for each instance of a run.
#[derive(Clone, Copy, Default)]
pub(crate) struct Seed {
    /// Seed of the whole run, which the user may set.
    pub(crate) run: u64,
    /// One-based index of the phase; 0 for plugins that belong to no phase, such as benchmarks.
    pub(crate) phase: u64,
    pub(crate) shard: u64,
}

impl Seed {
    fn to_rng(self) -> StdRng {
        let mut key = [0; 32];
        let words = [self.run, self.phase, self.shard];
        for (bytes, word) in key.as_chunks_mut().0.iter_mut().zip(words) {
            *bytes = word.to_le_bytes();
        }
        StdRng::from_seed(key)
    }
}

/// The seed determines the random numbers. Without a seed, they come from the operating system.
pub(crate) fn context(
    program_name: Option<&str>,
    seed: Option<Seed>,
    stdout: CapturedStream,
    stderr: CapturedStream,
) -> WasiCtx {
    let mut builder = WasiCtxBuilder::new();
    builder
        .args(program_name.as_slice())
        .stdout(stdout)
        .stderr(stderr);
    if let Some(seed) = seed {
        let mut rng = seed.to_rng();
        builder
            .insecure_random_seed(rng.random())
            .insecure_random(StdRng::from_rng(&mut rng))
            .secure_random(rng);
    }
    builder.build()
}

impl WasiView for Guest {
    fn ctx(&mut self) -> WasiCtxView<'_> {
        WasiCtxView {
            ctx: &mut self.wasi,
            table: &mut self.table,
        }
    }
}

/// Gives wasmtime access to the instance's table of handles (streams, errors and pollables).
struct HasResourceTable;

impl HasData for HasResourceTable {
    type Data<'a> = &'a mut ResourceTable;
}

/// WASI for generators and tools, and for `describe` of every plugin: calls never block, and the time is virtual.
pub(crate) fn add_to_sync_linker(linker: &mut Linker<Guest>) -> wasmtime::Result<()> {
    add_nonblocking_interfaces(linker)?;
    clocks::monotonic_clock::add_to_linker::<Guest, HasSelf<Guest>>(linker, |guest| guest)?;
    clocks::wall_clock::add_to_linker::<Guest, HasSelf<Guest>>(linker, |guest| guest)?;
    nonblocking_io::add_to_linker(linker)
}

/// WASI for benchmarks: calls may wait, and the time is real. The monotonic clock is that of `clock.rs`, whose sleeps do
/// not count as compute time.
pub(crate) fn add_to_benchmark_linker(linker: &mut Linker<Guest>) -> wasmtime::Result<()> {
    add_nonblocking_interfaces(linker)?;
    clocks::monotonic_clock::add_to_linker::<Guest, HasSelf<Guest>>(linker, |guest| guest)?;
    add_wall_clock_and_io(linker)
}

/// WASI for exporters: calls may wait, and the time is real.
pub(crate) fn add_to_exporter_linker(linker: &mut Linker<Guest>) -> wasmtime::Result<()> {
    add_nonblocking_interfaces(linker)?;
    clocks::monotonic_clock::add_to_linker::<Guest, WasiClocks>(linker, Guest::clocks)?;
    add_wall_clock_and_io(linker)
}

fn add_wall_clock_and_io(linker: &mut Linker<Guest>) -> wasmtime::Result<()> {
    clocks::wall_clock::add_to_linker::<Guest, WasiClocks>(linker, Guest::clocks)?;
    io::poll::add_to_linker::<Guest, HasResourceTable>(linker, |guest| &mut guest.table)?;
    io::streams::add_to_linker::<Guest, HasResourceTable>(linker, |guest| &mut guest.table)
}

fn add_nonblocking_interfaces(linker: &mut Linker<Guest>) -> wasmtime::Result<()> {
    io::error::add_to_linker::<Guest, HasResourceTable>(linker, |guest| &mut guest.table)?;
    random::random::add_to_linker::<Guest, WasiRandom>(linker, |guest| guest.wasi.random())?;
    random::insecure::add_to_linker::<Guest, WasiRandom>(linker, |guest| guest.wasi.random())?;
    random::insecure_seed::add_to_linker::<Guest, WasiRandom>(linker, |guest| guest.wasi.random())?;
    cli::exit::add_to_linker::<Guest, WasiCli>(linker, Guest::cli)?;
    cli::environment::add_to_linker::<Guest, WasiCli>(linker, Guest::cli)?;
    cli::stdin::add_to_linker::<Guest, WasiCli>(linker, Guest::cli)?;
    cli::stdout::add_to_linker::<Guest, WasiCli>(linker, Guest::cli)?;
    cli::stderr::add_to_linker::<Guest, WasiCli>(linker, Guest::cli)?;
    cli::terminal_input::add_to_linker::<Guest, WasiCli>(linker, Guest::cli)?;
    cli::terminal_output::add_to_linker::<Guest, WasiCli>(linker, Guest::cli)?;
    cli::terminal_stdin::add_to_linker::<Guest, WasiCli>(linker, Guest::cli)?;
    cli::terminal_stdout::add_to_linker::<Guest, WasiCli>(linker, Guest::cli)?;
    cli::terminal_stderr::add_to_linker::<Guest, WasiCli>(linker, Guest::cli)
}

#[cfg(test)]
mod tests;
