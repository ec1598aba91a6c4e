// Generated. DO NOT EDIT! Lets `go test` link this package.

//go:build !wasm

#include "textflag.h"

TEXT ·resourceNewSource(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·resourceRepSource(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·resourceDropSource(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
