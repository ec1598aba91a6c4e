// Formats one CSV row for each request type in each phase.

/**
 * The parts of the JSON report that this exporter reads.
 * @typedef {{ phases: { name: string, series: Series[] }[] }} Report
 * @typedef {{ name: string, response_time: { count: number, percentiles_ns: { p50?: number, p99?: number } } }} Series
 */

/**
 * @param {Report} report
 * @returns {string[]}
 */
export function csvRows(report) {
  const rows = report.phases.flatMap((phase) =>
    phase.series.map(({ name, response_time: { count, percentiles_ns: percentiles } }) =>
      // A series without successful requests has no percentiles, so those cells stay empty.
      [quote(phase.name), quote(name), count, percentiles.p50, percentiles.p99].join(','),
    ),
  );
  return ['phase,series,count,p50_ns,p99_ns', ...rows];
}

/**
 * Quotes a cell and prevents CSV injection: names are untrusted, and spreadsheets evaluate cells that look like formulas.
 * @param {string} name
 * @returns {string}
 */
function quote(name) {
  const prefix = /^[=+\-@\t\r\n]/.test(name) ? "'" : '';
  return `"${prefix}${name.replaceAll('"', '""')}"`;
}
