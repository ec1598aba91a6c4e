package export_kperf_core_identity

import "hot_pods/kperf_core_vocabulary"

func Describe() kperf_core_vocabulary.PluginInfo {
	return kperf_core_vocabulary.PluginInfo{
		Name:         "hot-pods",
		Version:      "0.1.0",
		Summary:      "Writes the count and latency of each request type as CSV.",
		ConfigSchema: "", // no configuration
	}
}
