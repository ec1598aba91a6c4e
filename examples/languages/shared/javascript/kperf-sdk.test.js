import assert from 'node:assert/strict';
import test from 'node:test';

import { decodeOutcomes, encodeBatch } from './kperf-sdk.js';

const bytes = (text) => new TextEncoder().encode(text);

test('encodes every column', () => {
  const requests = [
    { path: '/a%20', body: 'é', tag: 7, holdMs: 5 },
    { template: 1, headers: { x: 'ü' }, deadlineMs: 9 },
    { path: '/b', body: bytes('😀') },
  ];
  assert.deepEqual(encodeBatch(requests, { done: true }), {
    count: 3,
    template: Uint32Array.of(0, 1, 0),
    pathLen: Uint32Array.of(5, 0, 2),
    bodyLen: Uint32Array.of(2, 0, 4),
    tag: BigUint64Array.of(7n, 0n, 0n),
    arena: bytes('/a%20é/b😀'),
    extra: [
      { name: 'hold-ms', numbers: BigUint64Array.of(5n, 0n, 0n), text: bytes('') },
      { name: 'deadline-ms', numbers: BigUint64Array.of(0n, 9n, 0n), text: bytes('') },
      { name: 'header:x', numbers: BigUint64Array.of(0n, 2n, 0n), text: bytes('ü') },
    ],
    done: true,
  });
});

test('decodes captures and empty columns', () => {
  const extra = [{ name: 'failure', numbers: [0n, 7n, 4n], text: bytes('timeouthttp') }];
  const columns = { tag: [], template: [0, 1, 0], status: [200, 0, 409], serviceNs: [5n, 6n, 7n], size: [], captureLen: [7, 0, 6] };
  assert.deepEqual(decodeOutcomes({ count: 3, ...columns, arena: bytes('["é%"][null]'), extra }), [
    { tag: 0, template: 0, status: 200, errorClass: '', serviceNs: 5, size: 0, captures: ['é%'] },
    { tag: 0, template: 1, status: 0, errorClass: 'timeout', serviceNs: 6, size: 0, captures: [] },
    { tag: 0, template: 0, status: 409, errorClass: 'http', serviceNs: 7, size: 0, captures: [null] },
  ]);
});
