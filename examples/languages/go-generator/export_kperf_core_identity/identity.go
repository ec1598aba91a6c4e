package export_kperf_core_identity

import (
	_ "embed"

	"hot_pods/kperf_core_vocabulary"
)

// The host validates the configuration against this schema before calling Open.
//
//go:embed schema.json
var schema string

func Describe() kperf_core_vocabulary.PluginInfo {
	return kperf_core_vocabulary.PluginInfo{
		Name:         "hot-pods",
		Version:      "0.1.0",
		Summary:      "Gets random pods from the API server's watch cache.",
		ConfigSchema: schema,
	}
}
