//! `wasi:io` for calls on a shard's thread, which must not block: every pollable is ready immediately.
//!
//! This replaces the synchronous functions of wasmtime-wasi that may block. They start a tokio runtime, which panics on
//! a thread that is already inside a runtime.

use wasmtime::{
    StoreContextMut,
    component::{Linker, Resource, ResourceType},
};
use wasmtime_wasi::p2::{
    DynInputStream, DynOutputStream, DynPollable,
    bindings::sync::io::{
        poll,
        streams::{self, StreamError},
    },
};

use super::HasResourceTable;
use crate::instance_state::Guest;

type InputHandle = Resource<DynInputStream>;
type OutputHandle = Resource<DynOutputStream>;

const SUCCESS: Result<(), StreamError> = Ok(());
/// Standard input, the only input stream, is empty.
const END_OF_INPUT: StreamError = StreamError::Closed;

pub(super) fn add_to_linker(linker: &mut Linker<Guest>) -> wasmtime::Result<()> {
    poll::add_to_linker::<Guest, HasResourceTable>(linker, |guest| &mut guest.table)?;
    streams::add_to_linker::<Guest, HasResourceTable>(linker, |guest| &mut guest.table)?;
    linker.allow_shadowing(true);
    replace_blocking_functions(linker)?;
    linker.allow_shadowing(false);
    Ok(())
}

fn replace_blocking_functions(linker: &mut Linker<Guest>) -> wasmtime::Result<()> {
    let mut poll = linker.instance("wasi:io/poll@0.2.12")?;
    poll.func_wrap(
        "[method]pollable.ready",
        |_, (_,): (Resource<DynPollable>,)| Ok((true,)),
    )?;
    poll.func_wrap(
        "[method]pollable.block",
        |_, (_,): (Resource<DynPollable>,)| Ok(()),
    )?;
    poll.func_wrap("poll", |_, (pollables,): (Vec<Resource<DynPollable>>,)| {
        let ready: Vec<u32> = (0..u32::try_from(pollables.len())?).collect();
        Ok((ready,))
    })?;

    let mut streams = linker.instance("wasi:io/streams@0.2.12")?;
    let input = ResourceType::host::<DynInputStream>();
    streams.resource("input-stream", input, delete::<DynInputStream>)?;
    let output = ResourceType::host::<DynOutputStream>();
    streams.resource("output-stream", output, delete::<DynOutputStream>)?;
    streams.func_wrap(
        "[method]input-stream.blocking-read",
        |_, (_, _): (InputHandle, u64)| Ok((Err::<Vec<u8>, _>(END_OF_INPUT),)),
    )?;
    streams.func_wrap(
        "[method]input-stream.blocking-skip",
        |_, (_, _): (InputHandle, u64)| Ok((Err::<u64, _>(END_OF_INPUT),)),
    )?;
    streams.func_wrap(
        "[method]output-stream.blocking-splice",
        |_, (_, _, _): (OutputHandle, InputHandle, u64)| Ok((Err::<u64, _>(END_OF_INPUT),)),
    )?;
    streams.func_wrap(
        "[method]output-stream.blocking-write-and-flush",
        |mut store: StoreContextMut<'_, Guest>, (stream, bytes): (OutputHandle, Vec<u8>)| {
            let stream = store.data_mut().table.get_mut(&stream)?;
            stream.write(bytes.into())?;
            Ok((SUCCESS,))
        },
    )?;
    streams.func_wrap(
        "[method]output-stream.blocking-write-zeroes-and-flush",
        |_, (_, _): (OutputHandle, u64)| Ok((SUCCESS,)),
    )?;
    streams.func_wrap(
        "[method]output-stream.blocking-flush",
        |_, (_,): (OutputHandle,)| Ok((SUCCESS,)),
    )
}

fn delete<T: 'static>(mut store: StoreContextMut<'_, Guest>, handle: u32) -> wasmtime::Result<()> {
    let handle = Resource::<T>::new_own(handle);
    store.data_mut().table.delete(handle)?;
    Ok(())
}
