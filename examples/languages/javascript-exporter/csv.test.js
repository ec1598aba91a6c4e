import assert from 'node:assert/strict';
import test from 'node:test';

import { csvRows } from './csv.js';

test('writes one row per series', () => {
  const series = [
    { name: 'GET "pods"', response_time: { count: 3, percentiles_ns: { p50: 10, p99: 20 } } },
    { name: '=1+1', response_time: { count: 0, percentiles_ns: {} } },
  ];
  const rows = csvRows({ phases: [{ name: 'load', series }] });
  assert.deepEqual(rows.slice(1), ['"load","GET ""pods""",3,10,20', `"load","'=1+1",0,,`]);
});
