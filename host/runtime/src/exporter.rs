//! An instance of an exporter plugin. Calls are async, because they may wait for sinks. wasmtime's epoch interruption
//! lets a timeout cancel even an infinite loop.

use std::{fmt, future::Future, sync::Arc};

use kperf_report::Interval;
use serde_json::Value;
use wasmtime::{Store, Trap};

use crate::{
    Label,
    bindings_v0_1::exports::kperf::report::exporter,
    error::{Phase, PluginError},
    exporter_data::Reports,
    exporter_sink::Sinks,
    host_call_failure::Failure,
    inspect::World,
    instance_state::Guest,
    plugin::Plugin,
};

#[derive(Clone, Debug, Default)]
pub struct BeginContext {
    pub run_id: String,
    /// Name of the default sink, used unless the configuration names another.
    pub sink: String,
    /// `file`, `directory`, `stdout` or `http`.
    pub sink_kind: String,
    pub labels: Vec<Label>,
    /// Whether the warnings of `begin` go to [`Exporter::config_warnings`] instead of the log.
    pub holds_warnings: bool,
}

pub struct Exporter {
    plugin: Arc<Plugin>,
    store: Store<Guest>,
    exporter: exporter::Guest,
    /// The error that made the instance unusable, if any.
    fatal_error: Option<PluginError>,
    config_warnings: Vec<String>,
}

impl fmt::Debug for Exporter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Exporter")
            .field("plugin", self.plugin.manifest())
            .finish_non_exhaustive()
    }
}

impl Plugin {
    /// Starts an export in a new instance. `config` must come from [`Plugin::resolve_config`].
    ///
    /// Must be called within a tokio runtime with time enabled.
    pub async fn open_exporter(
        self: &Arc<Self>,
        context: BeginContext,
        config: &Value,
        sinks: Arc<dyn Sinks>,
    ) -> Result<Exporter, PluginError> {
        let identity = &self.identity;
        let prepared = match &self.async_component {
            Some(prepared) if identity.world == World::Exporter => prepared,
            _ => return Err(identity.wrong_world(Phase::Begin, "an exporter")),
        };
        let limits = &self.limits;
        let mut guest = Guest::new(identity, limits, None);
        guest.sinks = Some(sinks);
        if context.holds_warnings {
            guest.log.hold_warnings();
        }
        let mut store = guest.into_store(&self.engine, limits.exporter_call_bytes);
        // The plugin yields after every epoch, so that `with_timeout` can cancel it.
        store.set_epoch_deadline(1);
        store.epoch_deadline_async_yield_and_update(1);
        let context = exporter::BeginContext {
            run_id: context.run_id,
            sink: context.sink,
            sink_kind: context.sink_kind,
            labels: context.labels,
        };
        let begin = async {
            let instance = prepared.instantiate_async(&mut store).await?;
            let exporter = exporter::GuestIndices::new(prepared)?.load(&mut store, &instance)?;
            let result = exporter
                .call_begin(&mut store, &context, &config.to_string())
                .await?;
            Ok(result.map(|()| exporter))
        };
        let result = self.with_timeout(begin).await;
        let exporter = identity.map_call_result(
            Phase::Begin,
            result,
            store.data(),
            limits.exporter_timeout,
        )?;
        Ok(Exporter {
            config_warnings: store.data().log.release_warnings(),
            plugin: Arc::clone(self),
            store,
            exporter,
            fatal_error: None,
        })
    }

    /// Runs a call with a timeout. On timeout, the call is dropped together with everything that it awaits.
    async fn with_timeout<T>(
        &self,
        call: impl Future<Output = wasmtime::Result<T>>,
    ) -> wasmtime::Result<T> {
        tokio::time::timeout(self.limits.exporter_timeout, call)
            .await
            .unwrap_or_else(|_| Err(Trap::Interrupt.into()))
    }
}

impl Exporter {
    #[must_use]
    pub fn plugin(&self) -> &Arc<Plugin> {
        &self.plugin
    }

    /// Empty without [`BeginContext::holds_warnings`].
    #[must_use]
    pub fn config_warnings(&self) -> &[String] {
        &self.config_warnings
    }

    /// Passes intervals to the exporter during the run.
    ///
    /// # Errors
    ///
    /// If the plugin returned a failure, it can be called again. After a trap or a timeout, every later call returns
    /// the same error.
    pub async fn intervals(&mut self, batch: &[Interval]) -> Result<(), PluginError> {
        self.prepare_call()?;
        let batch = serde_json::to_string(batch).map_err(|error| {
            let message = format!("cannot serialise intervals as JSON: {error}");
            self.plugin
                .identity
                .error(Phase::Intervals, "internal", message)
        })?;
        let call = self.exporter.call_intervals(&mut self.store, &batch);
        let result = self.plugin.with_timeout(call).await;
        self.complete_call(Phase::Intervals, result)
    }

    /// Passes the report of the run, or several reports to compare.
    ///
    /// # Errors
    ///
    /// As for [`Exporter::intervals`]. It is also an error to write to outputs without finishing any, as nothing would
    /// be stored.
    pub async fn finish(&mut self, reports: &Arc<Reports>) -> Result<(), PluginError> {
        self.prepare_call()?;
        self.store.data_mut().reports = Some(Arc::clone(reports));
        let call = self
            .exporter
            .call_finish(&mut self.store, &reports.documents);
        let result = self.plugin.with_timeout(call).await;
        self.complete_call(Phase::Finish, result)?;
        // An exporter that wrote data must finish at least one output. It may have abandoned the others on purpose.
        let guest = self.store.data();
        if guest.outputs_finished > 0 || guest.outputs_unfinished == 0 {
            return Ok(());
        }
        Err(self.plugin.identity.error(
            Phase::Finish,
            "unfinished-output",
            "the plugin wrote data but did not finish any output, so nothing was saved; the plugin must call `finish` on every output",
        ))
    }

    /// Forgets the memory that the previous call was denied, and fails if the instance is unusable.
    fn prepare_call(&mut self) -> Result<(), PluginError> {
        self.store.data_mut().limiter.denied_bytes = None;
        match &self.fatal_error {
            Some(error) => Err(error.clone()),
            None => Ok(()),
        }
    }

    fn complete_call(
        &mut self,
        phase: Phase,
        result: wasmtime::Result<Result<(), Failure>>,
    ) -> Result<(), PluginError> {
        let is_fatal = result.is_err();
        let Plugin {
            identity, limits, ..
        } = &*self.plugin;
        let outcome =
            identity.map_call_result(phase, result, self.store.data(), limits.exporter_timeout);
        if is_fatal {
            self.fatal_error = outcome.clone().err();
        }
        outcome
    }
}
