// Gets random pods from the API server's watch cache.
//
// The generated bindings free everything that is returned to the host, so it must be allocated with `malloc`. Copy strings with
// `generator_string_dup`.

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "generator.h"

#define PATH "/api/v1/namespaces/ns-%u/pods/pod-%u?resourceVersion=0"
// Each `%u` expands to at most 10 digits.
constexpr size_t MAX_PATH_SIZE = sizeof PATH + 2 * (10 - 2);

// The host validates the configuration against this schema before calling `open`.
static const char schema[] = {
#embed "schema.json"
    , 0};

struct exports_kperf_workload_generator_source_t {
    uint32_t namespaces, pods;
    uint64_t random;
};

void exports_kperf_core_identity_describe(exports_kperf_core_identity_plugin_info_t *info) {
    generator_string_dup(&info->name, "hot-pods");
    generator_string_dup(&info->version, "0.1.0");
    generator_string_dup(&info->summary, "Gets random pods from the API server's watch cache.");
    generator_string_dup(&info->config_schema, schema);
}

// Every key in the schema is numeric and always present, so no JSON library is needed.
static double config_number(const char *config, const char *key) {
    return strtod(strchr(strstr(config, key), ':') + 1, nullptr);
}

bool exports_kperf_workload_generator_open(exports_kperf_workload_generator_open_context_t *context,
                                           generator_string_t *config,
                                           exports_kperf_workload_generator_opened_t *opened,
                                           exports_kperf_workload_generator_failure_t *failure) {
    exports_kperf_workload_generator_source_t *source = malloc(sizeof *source);
    char *json = strndup((char *)config->ptr, config->len);
    source->namespaces = config_number(json, "\"namespaces\"");
    source->pods = config_number(json, "\"pods\"");
    // All shards get the same 53-bit seed. Put the shard index in the upper bits to give each its own sequence.
    source->random = context->seed | (uint64_t)context->shard << 53;
    free(json);
    generator_string_free(config);
    exports_kperf_workload_generator_open_context_free(context);

    exports_kperf_workload_generator_template_t *template = calloc(1, sizeof *template);
    generator_string_dup(&template->series, "GET /api/v1/namespaces/:namespace/pods/:name?resourceVersion=0");
    generator_string_dup(&template->method, "GET");
    opened->templates.ptr = template;
    opened->templates.len = 1;
    opened->requests = exports_kperf_workload_generator_source_new(source);
    return true;
}

void exports_kperf_workload_generator_source_destructor(exports_kperf_workload_generator_source_t *source) {
    free(source);
}

// Returns a random number below `limit` (splitmix64). All randomness comes from the seed, so runs are reproducible.
static uint32_t random_below(uint32_t limit, uint64_t *random) {
    uint64_t mixed = *random += 0x9e3779b97f4a7c15;
    mixed = (mixed ^ mixed >> 30) * 0xbf58476d1ce4e5b9;
    mixed = (mixed ^ mixed >> 27) * 0x94d049bb133111eb;
    return (mixed ^ mixed >> 31) % limit;
}

bool exports_kperf_workload_generator_method_source_next(exports_kperf_workload_generator_source_t *source,
                                                         uint32_t limit,
                                                         exports_kperf_workload_generator_batch_t *batch,
                                                         exports_kperf_workload_generator_failure_t *failure) {
    uint32_t *lengths = malloc(limit * sizeof *lengths);
    char *paths = malloc(limit * MAX_PATH_SIZE), *end = paths;
    for (uint32_t i = 0; i < limit; i++) {
        uint32_t namespace = random_below(source->namespaces, &source->random);
        uint32_t pod = random_below(source->pods, &source->random);
        lengths[i] = sprintf(end, PATH, namespace, pod);
        end += lengths[i];
    }
    // An empty column means 0 for every request: the first template, no body, no tag.
    *batch = (exports_kperf_workload_generator_batch_t){
        .count = limit,
        .path_len = {lengths, limit},
        .arena = {(uint8_t *)paths, end - paths},
    };
    return true;
}
