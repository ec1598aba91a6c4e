import assert from 'node:assert/strict';
import test from 'node:test';

import { runBenchmark } from './benchmark.js';

test('fails if a request fails', () => {
  const calls = [];
  const outcomes = [{ succeeded: 2n, failed: 0n }, { succeeded: 1n, failed: 1n }];
  const cluster = {
    createNamespace: (name) => calls.push(`namespace ${name}`),
    Bulk: class {
      push = (actions) => calls.push(...actions.map(({ operations: [{ verb, name }] }) => `${verb} ${name}`));
      finish = () => outcomes.shift();
    },
  };

  const verdict = runBenchmark({ cluster }, { runId: 'abc', dryRun: false }, { objects: 2, ratePerSecond: 10 });

  assert.deepEqual(calls, ['namespace configmaps-abc', 'create cm-0', 'create cm-1', 'delete cm-0', 'delete cm-1']);
  assert.deepEqual(verdict, { passed: false, message: 'ConfigMaps created: 2, deleted: 1, failed requests: 1' });
});
