// Generated. DO NOT EDIT! Lets `go test` link this package.

//go:build !wasm

#include "textflag.h"

TEXT ·resourceDropBulk(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·resourceDropWebhook(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·resourceDropCall(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_discover(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_create_namespace(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_delete_namespace(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_wait_namespaces_gone(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_create(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_apply(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_get(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_list(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_patch(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_delete(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_delete_all(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_declare(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_declare_creations(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_constructor_bulk(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_static_bulk_unmeasured(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_method_bulk_push(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_method_bulk_finish(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_static_webhook_start(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_method_webhook_client_config(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_method_webhook_delay(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_method_webhook_calls(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_static_call_fetch(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_static_call_fetch_url(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_static_call_exec(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
TEXT ·wasm_import_method_call_next(SB), NOSPLIT, $0; JMP ·hostUnavailable(SB)
