//! `kperf:report/sink`: writes an exporter's output. [`Sinks`] performs the I/O; this module enforces the limits.

use std::{future::Future, pin::Pin};

use wasmtime::component::Resource;

pub use crate::bindings_v0_1::kperf::report::sink::{Delivery, Receipt};
use crate::{
    bindings_v0_1::kperf::report::sink,
    host_call_failure::{Failure, failure},
    instance_state::Guest,
};

pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// The destinations of an exporter. The exporter may request any name, so implementations must validate it.
pub trait Sinks: Send + Sync {
    /// Opens a file, stdout, or a file in a directory. `file` is the name within the directory, and empty for other
    /// sinks; it comes from the plugin and must be validated here. Failure codes: `no-such-sink`, `wrong-kind`,
    /// `bad-name`, `io`.
    fn open(&self, name: &str, file: &str) -> Result<Box<dyn OpenFile>, Failure>;

    /// Sends data to a URL. A response with any status counts as delivered. Failure codes: `no-such-sink`, `wrong-kind`,
    /// `denied`, `unreachable`.
    fn send<'a>(
        &'a self,
        name: &'a str,
        delivery: Delivery,
    ) -> BoxFuture<'a, Result<Receipt, Failure>>;
}

/// An open file or stdout. If it is dropped without [`OpenFile::finish`], it must not leave a partial file.
pub trait OpenFile: Send {
    /// Writes at most `Limits::chunk_bytes`.
    fn write(&mut self, chunk: &[u8]) -> Result<(), Failure>;

    fn finish(self: Box<Self>) -> Result<(), Failure>;
}

#[allow(unreachable_pub, reason = "the generated bindings re-export it")]
pub struct OpenOutput {
    /// `None` once the output is finished.
    file: Option<Box<dyn OpenFile>>,
    is_written: bool,
}

impl sink::Host for Guest {
    async fn open(
        &mut self,
        name: String,
        file: String,
    ) -> wasmtime::Result<Result<Resource<OpenOutput>, Failure>> {
        let limit = self.limits.open_outputs;
        if self.outputs_open >= limit {
            return Ok(Err(failure(
                "too-many-outputs",
                format!("cannot open another output: the limit of {limit} open outputs is reached"),
            )));
        }
        let Some(sinks) = &self.sinks else {
            return Ok(Err(failure(
                "no-such-sink",
                "no sinks (output destinations) are available to this plugin",
            )));
        };
        match sinks.open(&name, &file) {
            Ok(output) => {
                self.outputs_open += 1;
                Ok(Ok(self.table.push(OpenOutput {
                    file: Some(output),
                    is_written: false,
                })?))
            }
            Err(failure) => Ok(Err(failure)),
        }
    }

    async fn send(
        &mut self,
        name: String,
        request: Delivery,
    ) -> wasmtime::Result<Result<Receipt, Failure>> {
        let limit = self.limits.delivery_bytes;
        let size = request.body.len();
        if size > limit {
            return Ok(Err(failure(
                "too-large",
                format!(
                    "the request body has {size} bytes, which exceeds the limit of {}",
                    kperf_text::bytes(limit as u64)
                ),
            )));
        }
        let Some(sinks) = self.sinks.clone() else {
            return Ok(Err(failure(
                "no-such-sink",
                "no sinks (output destinations) are available to this plugin",
            )));
        };
        let mut receipt = sinks.send(&name, request).await;
        if let Ok(receipt) = &mut receipt {
            receipt.body.truncate(self.limits.receipt_bytes);
        }
        Ok(receipt)
    }
}

impl sink::HostOutput for Guest {
    async fn write(
        &mut self,
        output: Resource<OpenOutput>,
        chunk: Vec<u8>,
    ) -> wasmtime::Result<Result<(), Failure>> {
        let limit = self.limits.chunk_bytes;
        if chunk.len() > limit {
            return Ok(Err(failure(
                "too-large",
                format!(
                    "the written chunk has {} bytes, which exceeds the limit of {}",
                    chunk.len(),
                    kperf_text::bytes(limit as u64)
                ),
            )));
        }
        let open = self.table.get_mut(&output)?;
        let Some(file) = &mut open.file else {
            return Ok(Err(failure("closed", "the output is already finished")));
        };
        let written = file.write(&chunk);
        if written.is_ok() && !chunk.is_empty() && !open.is_written {
            open.is_written = true;
            self.outputs_unfinished += 1;
        }
        Ok(written)
    }

    async fn finish(
        &mut self,
        output: Resource<OpenOutput>,
    ) -> wasmtime::Result<Result<(), Failure>> {
        let open = self.table.get_mut(&output)?;
        let Some(file) = open.file.take() else {
            return Ok(Err(failure("closed", "the output is already finished")));
        };
        if open.is_written {
            self.outputs_unfinished -= 1;
        }
        self.outputs_finished += 1;
        Ok(file.finish())
    }

    async fn drop(&mut self, output: Resource<OpenOutput>) -> wasmtime::Result<()> {
        self.outputs_open = self.outputs_open.saturating_sub(1);
        self.table.delete(output)?;
        Ok(())
    }
}
