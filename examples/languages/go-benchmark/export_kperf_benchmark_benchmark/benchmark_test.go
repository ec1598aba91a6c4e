package export_kperf_benchmark_benchmark

import (
	"encoding/json"
	"testing"
)

func TestDeletesEveryConfigMapThatItCreates(t *testing.T) {
	creations, deletions := plan("mine", 3)
	if len(creations) != 3 || len(deletions) != 3 {
		t.Fatalf("got %d creations and %d deletions, want 3 of each", len(creations), len(deletions))
	}
	for i, creation := range creations {
		var created struct {
			Metadata struct{ Namespace, Name string }
		}
		if err := json.Unmarshal([]byte(creation.Operations[0].Body), &created); err != nil {
			t.Fatal(err)
		}
		deleted := deletions[i].Operations[0]
		if created.Metadata.Namespace != deleted.Namespace || created.Metadata.Name != deleted.Name {
			t.Errorf("creates %v, but deletes %s/%s", created.Metadata, deleted.Namespace, deleted.Name)
		}
	}
}
