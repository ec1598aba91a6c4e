// Generated. DO NOT EDIT! Lets `go test` link this package.

//go:build !wasm

#include "textflag.h"

TEXT ·resourceDropPhase(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_validate(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_static_phase_start(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_method_phase_ended_within(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_method_phase_wait(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_method_phase_stop(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
