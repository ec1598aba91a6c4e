import assert from 'node:assert/strict';
import test from 'node:test';

import { generator, schema } from './plugin.js';

/** Opens the generator as the host does, with the schema's defaults for omitted keys. */
function openSource(shard, overrides = {}) {
  const defaults = Object.fromEntries(Object.entries(schema.properties).map(([key, property]) => [key, property.default]));
  const context = { seed: 1n, shard, shards: 2, deadlineMs: 0n, labels: [] };
  return generator.open(context, JSON.stringify({ ...defaults, ...overrides })).requests;
}

test('gets only the configured pods', () => {
  const source = openSource(0, { namespaces: 1, pods: 2 });
  const gets = Array.from({ length: 100 }, () => source.request()).filter((request) => !request.template);
  assert.deepEqual(
    new Set(gets.map((request) => request.path)),
    new Set([0, 1].map((pod) => `/api/v1/namespaces/ns-0/pods/pod-${pod}?resourceVersion=0`)),
  );
});

test('each shard has its own reproducible requests', () => {
  assert.deepEqual(openSource(0).next(20), openSource(0).next(20));
  assert.notDeepEqual(openSource(0).next(20), openSource(1).next(20));
});
