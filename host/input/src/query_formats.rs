//! The manifest keyword `x-query-files`, with which an exporter converts another tool's file to a queries file.
//!
//! The host calls only the exporter's `begin`, with the parsed file as the label `convert-queries`. The exporter writes
//! the queries file to its sink, which is a buffer.

use std::sync::{
    Arc, OnceLock,
    atomic::{AtomicBool, Ordering},
};

use anyhow::Context as _;
use kperf_process::blocking_runtime::BlockingRuntime;
use kperf_runtime::{
    BeginContext, BoxFuture, Delivery, Failure, OpenFile, Receipt, Sinks, World, failure,
};
use serde_json::Value;

use crate::plugins::{PluginLoader, Plugins, catalog::CatalogEntry};

const MAX_CONVERTED_BYTES: usize = 32 << 20;

/// Returns the exporter that converts a parsed file, or `None` if the file should be in the host's own format.
pub fn find_converter(file: &Value, loader: &PluginLoader) -> Option<String> {
    if file.get("queries").is_some() {
        return None;
    }
    let first_item = file.get(0);
    find_declaration(
        loader,
        |key| file.get(key).is_some(),
        |key| first_item.is_some_and(|item| item.get(key).is_some()),
    )
    .map(|entry| entry.name.clone())
}

/// Returns the exporter that converts a file with these top-level keys, which need not be valid YAML.
pub fn detect_converter<'a>(
    keys: &[String],
    text: &str,
    loader: &'a PluginLoader,
) -> Option<&'a CatalogEntry> {
    let has_key = |key: &str| keys.iter().any(|candidate| candidate == key);
    let item_keys: Vec<&str> = text
        .lines()
        .filter_map(|line| Some(line.strip_prefix("- ")?.split_once(':')?.0))
        .collect();
    find_declaration(loader, has_key, |key| item_keys.contains(&key))
}

/// Built-in plugins come first in the catalog, so an installed plugin cannot take over their files.
fn find_declaration(
    loader: &PluginLoader,
    has_key: impl Fn(&str) -> bool,
    has_item_key: impl Fn(&str) -> bool,
) -> Option<&CatalogEntry> {
    loader.catalog().entries().find(|entry| {
        let declared = &entry.manifest.declarations.query_files;
        entry.manifest.world == World::Exporter
            && (declared.any_key.iter().any(|key| has_key(key))
                || declared.any_item_key.iter().any(|key| has_item_key(key)))
    })
}

/// Returns the queries file that `exporter` writes for `file`.
pub fn convert(exporter: &str, file: &Value, plugins: &mut Plugins) -> anyhow::Result<Value> {
    let plugin = plugins.load_argument(exporter)?;
    let config = plugin.resolve_config(None)?;
    let context = BeginContext {
        sink: "queries".to_owned(),
        sink_kind: "file".to_owned(),
        labels: vec![("convert-queries", file.to_string()).into()],
        ..BeginContext::default()
    };
    let sink = Arc::new(BufferSink::default());
    let runtime = BlockingRuntime::new()?;
    runtime.block_on(plugin.open_exporter(context, &config, sink.clone()))?;
    let converted = sink.finished.get().map_or(&[][..], Vec::as_slice);
    serde_json::from_slice(converted)
        .with_context(|| format!("plugin {exporter} did not convert the file to JSON queries"))
}

/// A sink that can be opened once.
#[derive(Default)]
struct BufferSink {
    is_open: AtomicBool,
    finished: Arc<OnceLock<Vec<u8>>>,
}

impl Sinks for BufferSink {
    fn open(&self, _: &str, _: &str) -> Result<Box<dyn OpenFile>, Failure> {
        if self.is_open.swap(true, Ordering::Relaxed) {
            return Err(failure("io", "a conversion has only one output"));
        }
        Ok(Box::new(Buffer {
            bytes: Vec::new(),
            finished: Arc::clone(&self.finished),
        }))
    }

    fn send<'a>(&'a self, _: &'a str, _: Delivery) -> BoxFuture<'a, Result<Receipt, Failure>> {
        Box::pin(async { Err(failure("wrong-kind", "a conversion cannot send requests")) })
    }
}

struct Buffer {
    bytes: Vec<u8>,
    finished: Arc<OnceLock<Vec<u8>>>,
}

impl OpenFile for Buffer {
    fn write(&mut self, chunk: &[u8]) -> Result<(), Failure> {
        if self.bytes.len() + chunk.len() > MAX_CONVERTED_BYTES {
            let limit = kperf_text::bytes(MAX_CONVERTED_BYTES as u64);
            return Err(failure("io", format!("the queries exceed {limit}")));
        }
        self.bytes.extend_from_slice(chunk);
        Ok(())
    }

    fn finish(self: Box<Self>) -> Result<(), Failure> {
        let Self { bytes, finished } = *self;
        finished.get_or_init(|| bytes);
        Ok(())
    }
}
