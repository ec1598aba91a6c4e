// Generated. DO NOT EDIT! Lets `go test` link this package.

//go:build !wasm

#include "textflag.h"

TEXT ·resourceDropLatencyRecorder(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·resourceDropTracker(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_report_latencies(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_report_latencies_by_arrival(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_static_latency_recorder_start(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_method_latency_recorder_update(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_method_latency_recorder_finish(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_report_object_results(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_evaluate_latencies(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_static_tracker_start(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_method_tracker_counts(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_method_tracker_wait(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_method_tracker_objects(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_method_tracker_records(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_method_tracker_writes(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_method_tracker_monitor_latency(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_method_tracker_report_latency(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_method_tracker_samples(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_method_tracker_arrivals(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_method_tracker_events(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_method_tracker_report_objects(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_method_tracker_report_results(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_method_tracker_stop(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
