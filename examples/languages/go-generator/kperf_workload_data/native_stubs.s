// Generated. DO NOT EDIT! Lets `go test` link this package.

//go:build !wasm

#include "textflag.h"

TEXT ·wasm_import_read(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
