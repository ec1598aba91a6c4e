package export_kperf_benchmark_benchmark

import (
	"encoding/json"
	"fmt"

	wit "go.bytecodealliance.org/pkg/wit/types"
	benchmark "hot_pods/kperf_benchmark_benchmark"
	cluster "hot_pods/kperf_benchmark_cluster"
	run "hot_pods/kperf_benchmark_run"
	core "hot_pods/kperf_core_vocabulary"
)

// WantedGrants returns no grants: a benchmark needs none in its own namespace.
func WantedGrants() []string { return nil }

func Run(context benchmark.RunContext, configJSON string) wit.Result[benchmark.Verdict, core.Failure] {
	var config struct {
		Objects       int
		RatePerSecond float64
	}
	if err := json.Unmarshal([]byte(configJSON), &config); err != nil {
		return failed(core.Failure{Code: "invalid-config", Message: err.Error()})
	}
	// The run owns namespaces whose names contain its ID. The host deletes them when the run ends.
	namespace := "configmaps-" + context.RunId
	if context.DryRun {
		run.ReportFinding("info", "dry-run", fmt.Sprintf("would create %d ConfigMaps in %s", config.Objects, namespace))
		return verdict(true, "")
	}

	creations, deletions := plan(namespace, config.Objects)
	if result := cluster.CreateNamespace(namespace, nil); result.IsErr() {
		return failed(result.Err())
	}
	created := runBulk("create", config.RatePerSecond, creations)
	if created.IsErr() {
		return failed(created.Err())
	}
	deleted := runBulk("delete", config.RatePerSecond, deletions)
	if deleted.IsErr() {
		return failed(deleted.Err())
	}
	failures := created.Ok().Failed + deleted.Ok().Failed
	return verdict(failures == 0, fmt.Sprintf("ConfigMaps created: %d, deleted: %d, failed requests: %d",
		created.Ok().Succeeded, deleted.Ok().Succeeded, failures))
}

// plan returns the actions that create the ConfigMaps, and the actions that delete them.
func plan(namespace string, objects int) (creations, deletions []cluster.Action) {
	for i := range objects {
		name := fmt.Sprintf("cm-%d", i)
		creations = append(creations, action(cluster.Operation{
			Verb: "create",
			Body: fmt.Sprintf(`{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"namespace": %q, "name": %q}}`,
				namespace, name),
		}))
		deletions = append(deletions, action(cluster.Operation{
			Verb:      "delete",
			Of:        cluster.Kind{ApiVersion: "v1", Kind: "ConfigMap"},
			Namespace: namespace,
			Name:      name,
		}))
	}
	return creations, deletions
}

// runBulk runs actions at a fixed rate. The host measures them and reports them as a phase with this name.
func runBulk(name string, rate float64, actions []cluster.Action) wit.Result[cluster.BulkOutcome, core.Failure] {
	bulk := cluster.MakeBulk(cluster.BulkOptions{Name: name, RatePerSecond: rate})
	if pushed := bulk.Push(actions); pushed.IsErr() {
		return wit.Err[cluster.BulkOutcome](pushed.Err())
	}
	return bulk.Finish()
}

func action(operation cluster.Operation) cluster.Action {
	return cluster.Action{Operations: []cluster.Operation{operation}}
}

func verdict(passed bool, message string) wit.Result[benchmark.Verdict, core.Failure] {
	return wit.Ok[benchmark.Verdict, core.Failure](benchmark.Verdict{Passed: passed, Message: message})
}

func failed(failure core.Failure) wit.Result[benchmark.Verdict, core.Failure] {
	return wit.Err[benchmark.Verdict](failure)
}
