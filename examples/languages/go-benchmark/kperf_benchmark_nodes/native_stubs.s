// Generated. DO NOT EDIT! Lets `go test` link this package.

//go:build !wasm

#include "textflag.h"

TEXT ·wasm_import_add_pool(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_delete_pool(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
