package export_kperf_workload_generator

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"runtime"

	wit "go.bytecodealliance.org/pkg/wit/types"
	core "hot_pods/kperf_core_vocabulary"
	requests "hot_pods/kperf_workload_requests"
)

// Source generates the requests of one shard.
type Source struct {
	// Required by the generated bindings.
	pinner runtime.Pinner
	handle int32

	Namespaces, Pods int
	random           *rand.Rand
}

func Open(context requests.OpenContext, config string) wit.Result[Opened, core.Failure] {
	// Derive all randomness from the seed, so runs are reproducible. All shards get the same seed, so mix in the shard index.
	source := &Source{random: rand.New(rand.NewPCG(context.Seed, uint64(context.Shard)))}
	if err := json.Unmarshal([]byte(config), source); err != nil {
		return wit.Err[Opened](core.Failure{Code: "invalid-config", Message: err.Error()})
	}
	template := requests.Template{
		Series: "GET /api/v1/namespaces/:namespace/pods/:name?resourceVersion=0",
		Method: "GET",
	}
	return wit.Ok[Opened, core.Failure](Opened{
		Templates: []requests.Template{template},
		Requests:  source,
	})
}

func (s *Source) Next(limit uint32) wit.Result[requests.Batch, core.Failure] {
	var paths []byte
	lengths := make([]uint32, limit)
	for i := range lengths {
		start := len(paths)
		paths = fmt.Appendf(paths, "/api/v1/namespaces/ns-%d/pods/pod-%d?resourceVersion=0",
			s.random.IntN(s.Namespaces), s.random.IntN(s.Pods))
		lengths[i] = uint32(len(paths) - start)
	}
	// A column that is left out means 0 for every request: the first template, no body, no tag.
	return wit.Ok[requests.Batch, core.Failure](requests.Batch{
		Count:   limit,
		PathLen: lengths,
		Arena:   paths,
	})
}

// OnDrop is called when the host no longer needs the source.
func (s *Source) OnDrop() {}
