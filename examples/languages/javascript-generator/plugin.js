// Gets random pods from the API server's watch cache.

import * as sdk from './kperf-sdk.js';

// The host validates the configuration against this schema, and applies its defaults, before calling `open`.
export const schema = {
  type: 'object',
  properties: {
    namespaces: {
      description: 'Pods are in the namespaces `ns-0` to `ns-<namespaces - 1>`.',
      type: 'integer',
      minimum: 1,
      default: 4,
    },
    pods: {
      description: 'Pods in each namespace are named `pod-0` to `pod-<pods - 1>`.',
      type: 'integer',
      minimum: 1,
      default: 100,
    },
  },
  additionalProperties: false,
  'x-grants': ['get:pods'],
};

/** @typedef {{ namespaces: number, pods: number }} Config */

/** @type {kperf.identity.Api} */
export const identity = {
  describe: () => ({
    name: 'hot-pods',
    version: '0.1.0',
    summary: "Gets random pods from the API server's watch cache.",
    configSchema: JSON.stringify(schema),
  }),
};

/** Generates the requests of one shard. */
class Source {
  /**
   * @param {Config} config
   * @param {() => number} random
   */
  constructor(config, random) {
    this.config = config;
    this.random = random;
  }

  /** @returns {sdk.Request} */
  request() {
    const namespace = Math.floor(this.random() * this.config.namespaces);
    const pod = Math.floor(this.random() * this.config.pods);
    const path = `/api/v1/namespaces/ns-${namespace}/pods/pod-${pod}?resourceVersion=0`;
    return { path };
  }

  /**
   * @param {number} limit
   * @returns {kperf.requests.Batch}
   */
  next(limit) {
    return sdk.encodeBatch(Array.from({ length: limit }, () => this.request()));
  }
}

/** @type {kperf.generator.Api} */
export const generator = {
  Source,
  open(context, json) {
    /** @type {Config} */
    const config = JSON.parse(json);
    const templates = [
      sdk.template({ series: 'GET /api/v1/namespaces/:namespace/pods/:name?resourceVersion=0' }),
    ];
    return { templates, requests: new Source(config, sdk.seededRandom(context)) };
  },
};
