// Creates ConfigMaps at a fixed rate, then deletes them.

/** @typedef {{ objects: number, ratePerSecond: number }} Config */

/**
 * @param {{ cluster: kperf.cluster.Api, run: kperf.run.Api }} host
 * @param {kperf.benchmark.RunContext} context
 * @param {Config} config
 * @returns {kperf.benchmark.Verdict}
 */
export function runBenchmark({ cluster, run }, context, { objects, ratePerSecond }) {
  // The run owns namespaces whose names contain its ID. The host deletes them when the run ends.
  const namespace = `configmaps-${context.runId}`;
  if (context.dryRun) {
    run.reportFinding('info', 'dry-run', `would create ${objects} ConfigMaps in ${namespace}`);
    return { passed: true, message: '' };
  }

  // A failed call throws. If the error is not caught, the host reports the failure.
  cluster.createNamespace(namespace, []);
  const [created, deleted] = ['create', 'delete'].map((verb) => {
    // The host paces and measures the requests of a bulk, and reports them as a phase with its name.
    const bulk = new cluster.Bulk({ name: verb, ratePerSecond, burst: 0, scheduled: false, inFlight: 0, stopOnFailure: false });
    for (let number = 0; number < objects; number++) bulk.push([action(verb, namespace, `cm-${number}`)]);
    return bulk.finish();
  });
  const failures = created.failed + deleted.failed;
  return {
    passed: failures === 0n,
    message: `ConfigMaps created: ${created.succeeded}, deleted: ${deleted.succeeded}, failed requests: ${failures}`,
  };
}

/**
 * @param {string} verb
 * @param {string} namespace
 * @param {string} name
 * @returns {kperf.cluster.Action}
 */
function action(verb, namespace, name) {
  const of = { apiVersion: 'v1', kind: 'ConfigMap' };
  const body = verb === 'create' ? JSON.stringify({ ...of, metadata: { namespace, name } }) : '';
  return { atNs: 0n, operations: [{ verb, of, namespace, name, subresource: '', patchType: '', body }] };
}
