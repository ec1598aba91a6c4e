package export_kperf_workload_generator

import (
	"bytes"
	"strings"
	"testing"

	requests "hot_pods/kperf_workload_requests"
)

// paths returns the concatenated paths of a shard's first 100 requests.
func paths(t *testing.T, shard uint32, config string) []byte {
	t.Helper()
	opened := Open(requests.OpenContext{Seed: 1, Shard: shard, Shards: 2}, config)
	if opened.IsErr() {
		t.Fatal(opened.Err().Message)
	}
	return opened.Ok().Requests.Next(100).Ok().Arena
}

func TestGetsOnlyTheConfiguredPods(t *testing.T) {
	got := string(paths(t, 0, `{"namespaces": 1, "pods": 1}`))
	if want := strings.Repeat("/api/v1/namespaces/ns-0/pods/pod-0?resourceVersion=0", 100); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestEachShardHasItsOwnReproducibleRequests(t *testing.T) {
	const config = `{"namespaces": 10, "pods": 100}`
	if !bytes.Equal(paths(t, 0, config), paths(t, 0, config)) {
		t.Error("the same seed produced different requests")
	}
	if bytes.Equal(paths(t, 0, config), paths(t, 1, config)) {
		t.Error("two shards produced the same requests")
	}
}
