//! Generated bindings for version 0.1 of the plugin interfaces.
//!
//! All worlds share one set of bindings, so that each shared type is a single Rust type. The combined world is never
//! instantiated: exports are looked up one interface at a time, since some are optional.
#![allow(unreachable_pub, reason = "generated")]

wasmtime::component::bindgen!({
    inline: "
        package kperf:host-view;
        world everything {
            include kperf:plugin/reactive-replay-generator@0.1.0;
            include kperf:plugin/workflow-generator@0.1.0;
            include kperf:plugin/exporter@0.1.0;
            include kperf:plugin/benchmark@0.1.0;
            include kperf:plugin/tool@0.1.0;
        }
    ",
    path: "wit",
    world: "kperf:host-view/everything",
    imports: {
        "kperf:report/sink": async | trappable,
        "kperf:benchmark/cluster": async | trappable,
        "kperf:benchmark/tracking": async | trappable,
        "kperf:benchmark/load": async | trappable,
        "kperf:benchmark/nodes": async | trappable,
        "kperf:benchmark/servers": async | trappable,
        "kperf:benchmark/prometheus": async | trappable,
        "kperf:benchmark/run": async | trappable,
        default: trappable,
    },
    exports: {
        "kperf:report/exporter": async,
        "kperf:benchmark/benchmark.run": async,
    },
    with: {
        "kperf:report/sink.output": crate::exporter_sink::OpenOutput,
        "kperf:benchmark/cluster.bulk": crate::benchmark::OpenBulk,
        "kperf:benchmark/cluster.call": crate::benchmark::OpenCall,
        "kperf:benchmark/cluster.webhook": crate::benchmark::OpenWebhook,
        "kperf:benchmark/tracking.tracker": crate::benchmark::OpenTracker,
        "kperf:benchmark/tracking.latency-recorder": crate::benchmark::OpenLatencyRecorder,
        "kperf:benchmark/load.phase": crate::benchmark::OpenLoad,
        "kperf:benchmark/servers.reading": crate::benchmark::OpenReading,
        "kperf:benchmark/servers.observer": crate::benchmark::OpenObserver,
        "kperf:benchmark/servers.probe": crate::benchmark::OpenProbe,
        "kperf:benchmark/run.program": crate::benchmark::OpenProgram,
    },
    require_store_data_send: true,
});
