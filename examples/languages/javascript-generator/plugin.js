// Gets random pods from the API server's watch cache.

// The host validates the configuration against this schema before calling `open`.
const schema = {
  type: 'object',
  properties: {
    namespaces: {
      description: 'Pods are in the namespaces `ns-0` to `ns-<namespaces - 1>`.',
      type: 'integer',
      minimum: 1,
    },
    pods: {
      description: 'Pods in each namespace are named `pod-0` to `pod-<pods - 1>`.',
      type: 'integer',
      minimum: 1,
    },
  },
  required: ['namespaces', 'pods'],
  additionalProperties: false,
  default: { namespaces: 10, pods: 100 },
};

/** @typedef {{ namespaces: number, pods: number }} Config */

export const identity = {
  /** @returns {PluginInfo} */
  describe: () => ({
    name: 'hot-pods',
    version: '0.1.0',
    summary: "Gets random pods from the API server's watch cache.",
    configSchema: JSON.stringify(schema),
  }),
};

/**
 * Returns a seeded replacement for `Math.random` (mulberry32), so runs are reproducible.
 * @param {number} state
 */
function seededRandom(state) {
  return () => {
    state = (state + 0x6d2b79f5) | 0;
    let mixed = Math.imul(state ^ (state >>> 15), state | 1);
    mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61);
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32;
  };
}

/**
 * QuickJS has no `TextEncoder`. Paths are ASCII; use `encodeURIComponent` for other characters.
 * @param {string[]} texts
 */
function bytes(texts) {
  return Uint8Array.from(texts.join(''), (character) => character.charCodeAt(0));
}

class Source {
  /**
   * @param {Config} config
   * @param {() => number} random
   */
  constructor(config, random) {
    this.config = config;
    this.random = random;
  }

  /**
   * @param {number} limit
   * @returns {Batch}
   */
  next(limit) {
    const paths = Array.from({ length: limit }, () => {
      const namespace = Math.floor(this.random() * this.config.namespaces);
      const pod = Math.floor(this.random() * this.config.pods);
      return `/api/v1/namespaces/ns-${namespace}/pods/pod-${pod}?resourceVersion=0`;
    });
    // An empty column means 0 for every request: the first template, no body, no tag.
    return {
      count: limit,
      template: [],
      pathLen: paths.map((path) => path.length),
      bodyLen: [],
      tag: [],
      arena: bytes(paths),
      extra: [],
      done: false,
    };
  }
}

export const generator = {
  Source,
  /**
   * @param {OpenContext} context
   * @param {string} json
   * @returns {{ templates: Template[], requests: Source }}
   */
  open(context, json) {
    /** @type {Config} */
    const config = JSON.parse(json);
    /** @type {Template} */
    const template = {
      series: 'GET /api/v1/namespaces/:namespace/pods/:name?resourceVersion=0',
      method: 'GET',
      path: '', // set per request
      headers: [],
      body: new Uint8Array(),
      kind: '',
      capture: [],
      hints: [],
    };
    // All shards get the same seed, so mix in the shard index.
    const random = seededRandom(Number(context.seed) ^ (context.shard << 24));
    return { templates: [template], requests: new Source(config, random) };
  },
};
