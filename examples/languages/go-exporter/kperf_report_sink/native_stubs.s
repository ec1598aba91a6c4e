// Generated. DO NOT EDIT! Lets `go test` link this package.

//go:build !wasm

#include "textflag.h"

TEXT ·resourceDropOutput(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_method_output_write(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_method_output_finish(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_open(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_send(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
