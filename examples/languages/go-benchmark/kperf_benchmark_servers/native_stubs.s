// Generated. DO NOT EDIT! Lets `go test` link this package.

//go:build !wasm

#include "textflag.h"

TEXT ·resourceDropReading(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·resourceDropObserver(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·resourceDropProbe(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_static_reading_start(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_method_reading_answered(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_method_reading_measures(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_checkpoint(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_static_observer_create(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_method_observer_start(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_method_observer_stop(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_method_observer_finish(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_method_observer_warning_codes(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_static_probe_start(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_method_probe_pause(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_method_probe_found(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
