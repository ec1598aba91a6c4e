// Unit tests, which run natively. Including the source gives them access to its static functions and types.

#include "plugin.c"

// Host functions exist only inside kperf-host. Replace a stub to test code that calls the function.
#define STUB(name) \
    void __wasm_import_##name(void) { fputs(#name " is only available inside kperf-host\n", stderr), abort(); }
STUB(kperf_core_logging_emit)
STUB(kperf_core_logging_enabled)
STUB(kperf_workload_data_read)
STUB(exports_kperf_workload_generator_source_drop)
STUB(exports_kperf_workload_generator_source_new)
STUB(exports_kperf_workload_generator_source_rep)

#define CHECK(condition) \
    if (!(condition)) fprintf(stderr, "%s:%d: failed: %s\n", __FILE__, __LINE__, #condition), exit(1)

static void gets_only_the_configured_pods(void) {
    exports_kperf_workload_generator_source_t source = {.namespaces = 1, .pods = 1, .random = 1};
    exports_kperf_workload_generator_batch_t batch;
    exports_kperf_workload_generator_failure_t failure;
    CHECK(exports_kperf_workload_generator_method_source_next(&source, 10, &batch, &failure));

    const char path[] = "/api/v1/namespaces/ns-0/pods/pod-0?resourceVersion=0";
    const size_t length = strlen(path);
    CHECK(batch.count == 10 && batch.arena.len == 10 * length);
    for (size_t i = 0; i < batch.count; i++) {
        CHECK(batch.path_len.ptr[i] == length && memcmp(batch.arena.ptr + i * length, path, length) == 0);
    }
    exports_kperf_workload_generator_batch_free(&batch);
}

int main(void) {
    gets_only_the_configured_pods();
    puts("ok");
}
