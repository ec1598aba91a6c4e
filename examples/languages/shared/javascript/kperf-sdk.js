// Converts between plain objects and the bytes and columns that a plugin exchanges with kperf-host.
//
// `kperf-host plugin update-sdk` replaces this file. `wit/deps/kperf-workload/workload.wit` documents each field.

/**
 * One request. An omitted path or body is taken from the template.
 * @typedef {object} Request
 * @property {string} [path]
 * @property {number} [template] Index into the templates that `open` returned; 0 by default.
 * @property {string | Uint8Array} [body]
 * @property {number} [tag] Returned in the request's outcome.
 * @property {Record<string, string>} [headers] Headers that the template does not set.
 * @property {number} [holdMs]
 * @property {number} [deadlineMs]
 */

/**
 * The outcome of one request.
 * @typedef {object} Outcome
 * @property {number} tag
 * @property {number} template
 * @property {number} status HTTP status code; 0 if there was no response.
 * @property {string} errorClass Empty on success, otherwise `http`, `timeout`, `connection`, `http2-protocol` or `unknown`.
 * @property {number} serviceNs
 * @property {number} size
 * @property {unknown[]} captures One value for each entry of the template's `capture`, or `null` if the value is missing. Empty
 *   if there was no response.
 */

/**
 * Returns a request template. `series` names its row in the results.
 * @param {{ series: string, method?: string, path?: string, headers?: Record<string, string>, body?: string | Uint8Array,
 *   kind?: 'request' | 'watch' | 'watch-list', capture?: string[], hints?: Record<string, string> }} options
 * @returns {kperf.requests.Template}
 */
export function template({ series, method = 'GET', path = '', headers = {}, body = '', kind = 'request', capture = [], hints = {} }) {
  return { series, method, path, headers: labels(headers), body: toBytes(toBinary(body)), kind, capture, hints: labels(hints) };
}

/**
 * Returns the value to throw to reject a configuration key. The host adds the key's location.
 * @param {string} key
 * @param {string} message
 * @returns {kperf.vocabulary.Failure}
 */
export function invalidConfig(key, message) {
  return { code: 'invalid-config', message, hints: labels({ key }) };
}

/**
 * Returns the result of `next`. With `done`, the generator has no further requests.
 * @param {Request[]} requests
 * @param {{ done?: boolean }} [options]
 * @returns {kperf.requests.Batch}
 */
export function encodeBatch(requests, { done = false } = {}) {
  const count = requests.length;
  const [template, pathLen, bodyLen] = [new Uint32Array(count), new Uint32Array(count), new Uint32Array(count)];
  const tag = new BigUint64Array(count);
  /** @type {Map<string, { numbers: BigUint64Array, text: string }>} */
  const columns = new Map();
  /** @type {(name: string, index: number, number: number, text?: string) => void} */
  const setExtra = (name, index, number, text = '') => {
    const column = columns.get(name) ?? { numbers: new BigUint64Array(count), text: '' };
    column.numbers[index] = BigInt(number);
    column.text += text;
    columns.set(name, column);
  };
  /** @type {string[]} */
  const arena = [];
  requests.forEach((request, index) => {
    const path = toBinary(request.path ?? '');
    const body = request.body ? toBinary(request.body) : '';
    arena.push(path, body);
    pathLen[index] = path.length;
    bodyLen[index] = body.length;
    template[index] = request.template ?? 0;
    if (request.tag) tag[index] = BigInt(request.tag);
    if (request.holdMs) setExtra('hold-ms', index, request.holdMs);
    if (request.deadlineMs) setExtra('deadline-ms', index, request.deadlineMs);
    for (const name in request.headers) {
      const value = toBinary(request.headers[name]);
      setExtra(`header:${name}`, index, value.length, value);
    }
  });
  const extra = Array.from(columns, ([name, { numbers, text }]) => ({ name, numbers, text: toBytes(text) }));
  return { count, template, pathLen, bodyLen, tag, arena: toBytes(arena.join('')), extra, done };
}

/**
 * Converts the argument of `observe`.
 * @param {kperf.requests.Outcomes} outcomes
 * @returns {Outcome[]}
 */
export function decodeOutcomes(outcomes) {
  const failure = outcomes.extra.find((column) => column.name === 'failure');
  const errorClasses = failure ? split(failure.text, failure.numbers).map(decodeText) : [];
  const captures = split(outcomes.arena, outcomes.captureLen).map(decodeCaptures);
  // An empty column means 0 for every request.
  return Array.from({ length: outcomes.count }, (_, index) => ({
    tag: Number(outcomes.tag[index] ?? 0),
    template: outcomes.template[index] ?? 0,
    status: outcomes.status[index] ?? 0,
    errorClass: errorClasses[index] ?? '',
    serviceNs: Number(outcomes.serviceNs[index] ?? 0),
    size: Number(outcomes.size[index] ?? 0),
    captures: captures[index] ?? [],
  }));
}

/**
 * Converts the captured values of one response, such as `captured` in the outcome of a workflow step.
 * @param {Uint8Array} captured
 * @returns {unknown[]}
 */
export function decodeCaptures(captured) {
  return captured.length ? JSON.parse(decodeText(captured)) : [];
}

/**
 * Encodes text as UTF-8. QuickJS has no `TextEncoder`.
 * @param {string} text
 * @returns {Uint8Array}
 */
export function encodeText(text) {
  return toBytes(toBinary(text));
}

/**
 * Decodes UTF-8, and throws if it is invalid. QuickJS has no `TextDecoder`.
 * @param {Uint8Array} bytes
 * @returns {string}
 */
export function decodeText(bytes) {
  return decodeURIComponent(escape(toBinary(bytes)));
}

/**
 * Returns a seeded replacement for `Math.random` (mulberry32), so that runs are reproducible. Each shard gets its own sequence.
 * @param {{ seed: bigint, shard?: number }} context
 * @returns {() => number}
 */
export function seededRandom({ seed, shard = 0 }) {
  let state = Number(seed) ^ (shard << 24);
  return () => {
    state = (state + 0x6d2b79f5) | 0;
    let mixed = Math.imul(state ^ (state >>> 15), state | 1);
    mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61);
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32;
  };
}

/** @type {(record: Record<string, string>) => kperf.vocabulary.Label[]} */
const labels = (record) => Object.entries(record).map(([key, value]) => ({ key, value }));

/**
 * Returns a string with one character per byte. In QuickJS, such strings are faster to join than arrays.
 * @type {(data: string | Uint8Array) => string}
 */
const toBinary = (data) =>
  typeof data === 'string' ? unescape(encodeURI(data)) : Array.from(data, (byte) => String.fromCharCode(byte)).join('');

/** @type {(binary: string) => Uint8Array} */
const toBytes = (binary) => {
  const bytes = new Uint8Array(binary.length);
  for (let index = 0; index < binary.length; index++) bytes[index] = binary.charCodeAt(index);
  return bytes;
};

/** @type {(data: Uint8Array, lengths: ArrayLike<number | bigint>) => Uint8Array[]} */
const split = (data, lengths) => {
  let end = 0;
  return Array.from(lengths, (length) => data.subarray(end, (end += Number(length))));
};
