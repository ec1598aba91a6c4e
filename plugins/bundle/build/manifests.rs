//! Obtains the manifest of a built-in plugin, as `kperf-host plugin component` does for third-party plugins.
//!
//! A Rust plugin derives its schema at run time, so the build has to call `describe`. The host does not exist yet. An
//! interpreter therefore runs the component's core module, and this file reads the results in the canonical ABI. The
//! host verifies the manifest whenever it loads the plugin.

use serde_json::json;
use wasmi::{
    Caller, CompilationMode, Config, Engine, Error, Extern, Instance, Linker, Module, Store, Val,
};

use crate::{Result, sections};

/// The size of a string or list in the canonical ABI: a pointer and a length.
const SLICE_BYTES: usize = 8;

/// The core module with a component's code.
pub(crate) struct CoreModule(Module);

impl CoreModule {
    pub(crate) fn from_component(component: &[u8]) -> Result<Self> {
        let module =
            sections::first_core_module(component).ok_or("the component has no core module")?;
        let engine = Engine::new(Config::default().compilation_mode(CompilationMode::Lazy));
        Ok(Self(Module::new(&engine, module)?))
    }

    /// Returns the manifest section of the plugin that the program name `name` selects.
    pub(crate) fn describe(&self, name: &str) -> Result<String> {
        let mut store = Store::new(self.0.engine(), name.to_owned());
        let instance = self.linker()?.instantiate_and_start(&mut store, &self.0)?;
        let describe = self
            .export("kperf:core/identity", "describe")
            .ok_or("`describe` is not exported")?;
        let (memory, info) = call(&mut store, instance, describe)?;
        let field = |index| string(memory, info + index * SLICE_BYTES);
        let (name, version, summary, schema) = (field(0)?, field(1)?, field(2)?, field(3)?);
        let mut wanted_grants = Vec::new();
        if let Some(function) = self.export("kperf:benchmark/benchmark", "wanted-grants") {
            let (memory, list) = call(&mut store, instance, function)?;
            let (start, length) = slice(memory, list)?;
            for index in 0..length {
                wanted_grants.push(string(memory, start + index * SLICE_BYTES)?);
            }
        }
        // The schema is inserted as text, which preserves the order of its keys.
        Ok(format!(
            r#"{{"name":{},"version":{},"summary":{},"world":"{}","wantedGrants":{},"configSchema":{schema}}}"#,
            json!(name),
            json!(version),
            json!(summary),
            self.world(),
            json!(wanted_grants),
        ))
    }

    /// Returns the name of an exported function, such as `kperf:core/identity@0.1.0#describe`.
    fn export(&self, interface: &str, function: &str) -> Option<&str> {
        self.exports(interface)
            .find(|name| name.rsplit('#').next() == Some(function))
    }

    fn exports(&self, interface: &str) -> impl Iterator<Item = &str> {
        let names = self.0.exports().map(|export| export.name());
        names.filter(move |name| name.split('@').next() == Some(interface))
    }

    fn world(&self) -> String {
        let parts = [
            ("kperf:workload/workflows", "workflow-"),
            ("kperf:workload/feedback", "reactive-"),
            ("kperf:workload/arrivals", "replay-"),
            ("kperf:workload/generator", "generator"),
            ("kperf:report/exporter", "exporter"),
            ("kperf:benchmark/benchmark", "benchmark"),
            ("kperf:tool/tool", "tool"),
        ];
        let exported = parts
            .into_iter()
            .filter(|(interface, _)| self.exports(interface).next().is_some());
        exported.map(|(_, part)| part).collect()
    }

    /// Provides the program name, and zeros as the seed of hash maps. Calling any other import fails.
    fn linker(&self) -> Result<Linker<String>> {
        let mut linker = Linker::new(self.0.engine());
        linker.allow_shadowing(true);
        for import in self.0.imports() {
            let Some(signature) = import.ty().func() else {
                continue;
            };
            let function = import.name().to_owned();
            linker.func_new(
                import.module(),
                import.name(),
                signature.clone(),
                move |mut caller, arguments, _| match (function.as_str(), arguments) {
                    ("get-arguments", [Val::I32(result)]) => write_arguments(caller, *result),
                    ("insecure-seed", [Val::I32(result)]) => write(&mut caller, *result, &[0; 16]),
                    _ => Err(Error::new(format!(
                        "`{function}` is not available during the build"
                    ))),
                },
            )?;
        }
        Ok(linker)
    }
}

/// Calls a function without parameters. Returns the memory, and the address of the result.
fn call<'a>(
    store: &'a mut Store<String>,
    instance: Instance,
    function: &str,
) -> Result<(&'a [u8], usize)> {
    let address = instance
        .get_typed_func::<(), u32>(&*store, function)?
        .call(&mut *store, ())?;
    let memory = instance
        .get_memory(&*store, "memory")
        .ok_or("no memory is exported")?;
    Ok((memory.data(&*store), address as usize))
}

/// Reads the pointer and length at `address`.
fn slice(memory: &[u8], address: usize) -> Result<(usize, usize)> {
    let word = |address: usize| {
        let bytes = memory
            .get(address..)
            .and_then(<[u8]>::first_chunk)
            .ok_or("invalid address")?;
        Result::Ok(u32::from_le_bytes(*bytes) as usize)
    };
    Ok((word(address)?, word(address + 4)?))
}

fn string(memory: &[u8], address: usize) -> Result<String> {
    let (start, length) = slice(memory, address)?;
    let bytes = memory.get(start..start + length).ok_or("invalid string")?;
    Ok(std::str::from_utf8(bytes)?.to_owned())
}

/// Writes a list with the program name to `result`.
fn write_arguments(mut caller: Caller<'_, String>, result: i32) -> std::result::Result<(), Error> {
    let allocator = caller
        .get_export("cabi_realloc")
        .and_then(Extern::into_func);
    let allocator = allocator.ok_or_else(|| Error::new("no allocator is exported"))?;
    let allocator = allocator.typed::<(i32, i32, i32, i32), i32>(&caller)?;
    let slice = |pointer: i32, length: i32| [pointer.to_le_bytes(), length.to_le_bytes()].concat();
    let name = caller.data().clone();
    let text = allocator.call(&mut caller, (0, 0, 1, name.len() as i32))?;
    let list = allocator.call(&mut caller, (0, 0, 4, SLICE_BYTES as i32))?;
    write(&mut caller, text, name.as_bytes())?;
    write(&mut caller, list, &slice(text, name.len() as i32))?;
    write(&mut caller, result, &slice(list, 1))
}

fn write(
    caller: &mut Caller<'_, String>,
    address: i32,
    bytes: &[u8],
) -> std::result::Result<(), Error> {
    let memory = caller.get_export("memory").and_then(Extern::into_memory);
    let memory = memory.ok_or_else(|| Error::new("no memory is exported"))?;
    Ok(memory.write(caller, address as usize, bytes)?)
}
