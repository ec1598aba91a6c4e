// Connects the exporter to the host. Node.js cannot import the host's modules, so the logic is in `csv.js`.

import sink from 'kperf:report/sink@0.1.0';

import { csvRows } from './csv.js';
import * as sdk from './kperf-sdk.js';

/** @type {kperf.identity.Api} */
export const identity = {
  describe: () => ({
    name: 'hot-pods',
    version: '0.1.0',
    summary: 'Writes the count and latency of each request type as CSV.',
    configSchema: '', // no configuration
  }),
};

let destination = '';

/** @type {kperf.exporter.Api} */
export const exporter = {
  begin(context) {
    destination = context.sink;
  },

  // Receives per-second results during the run. This exporter only writes the final report.
  intervals() {},

  // In a comparison, the first report is the comparison itself, followed by the runs.
  finish([report]) {
    const output = sink.open(destination, '');
    for (const row of csvRows(JSON.parse(report))) output.write(sdk.encodeText(`${row}\r\n`));
    output.finish();
  },
};
