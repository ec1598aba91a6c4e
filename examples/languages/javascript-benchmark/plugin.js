// Connects the benchmark to the host. Node.js cannot import the host's modules, so the logic is in `benchmark.js`.

import cluster from 'kperf:benchmark/cluster@0.1.9';
import run from 'kperf:benchmark/run@0.1.9';

import { runBenchmark } from './benchmark.js';

// The host validates the configuration against this schema, and applies its defaults, before calling `run`.
const schema = {
  type: 'object',
  properties: {
    objects: { description: 'Number of ConfigMaps.', type: 'integer', minimum: 1, default: 100 },
    ratePerSecond: {
      description: 'ConfigMaps to create, and then delete, per second.',
      type: 'number',
      exclusiveMinimum: 0,
      default: 50,
    },
  },
  additionalProperties: false,
  // A benchmark needs no grants in its own namespace.
  'x-grants': [],
};

/** @type {kperf.identity.Api} */
export const identity = {
  describe: () => ({
    name: 'hot-pods',
    version: '0.1.0',
    summary: 'Creates ConfigMaps at a fixed rate, then deletes them.',
    configSchema: JSON.stringify(schema),
  }),
};

/** @type {kperf.benchmark.Api} */
export const benchmark = {
  wantedGrants: () => [],
  run: (context, json) => runBenchmark({ cluster, run }, context, JSON.parse(json)),
};
