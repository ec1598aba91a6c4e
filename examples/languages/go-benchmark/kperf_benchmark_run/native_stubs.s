// Generated. DO NOT EDIT! Lets `go test` link this package.

//go:build !wasm

#include "textflag.h"

TEXT ·resourceDropProgram(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_read_file(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_describe_setup(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_apply_setup(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_validate_command(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_static_program_start(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_method_program_wait(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_now_ns(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_sleep(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_progress(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_describe(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_report_fact(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_report_metric(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_report_distribution(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_judge(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_monitor(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_seconds(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_impact(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_diagnose(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_report_diagnosis(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_conclude_from(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_report_document(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_report_finding(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
