// The cases of cases.rs for k6. The benchmark writes settings.json next to a copy of this script.

import { check } from "k6";
import execution from "k6/execution";
import http from "k6/http";

/**
 * @typedef {object} Settings
 * @property {string} server
 * @property {string} token
 * @property {string} exec The function to run.
 * @property {number} connections Each virtual user has one connection.
 * @property {number} rate Iterations per second, or 0 for a closed loop.
 * @property {number} total The number of iterations or watches.
 * @property {number} holdSeconds
 */

/** @type {Settings} */
const { server, token, exec, connections, rate, total, holdSeconds } = JSON.parse(open("./settings.json"));
const watchesPerConnection = total / connections;

/** @returns {import("k6/options").Scenario} */
function scenario() {
  if (exec === "watches") {
    return { exec, executor: "per-vu-iterations", vus: connections, iterations: 1 };
  }
  if (rate === 0) {
    return { exec, executor: "shared-iterations", vus: connections, iterations: total };
  }
  return { exec, executor: "constant-arrival-rate", preAllocatedVUs: connections, rate, duration: `${total / rate}s` };
}

/** @type {import("k6/options").Options} */
export const options = {
  scenarios: { load: scenario() },
  discardResponseBodies: true,
  batch: watchesPerConnection,
  batchPerHost: watchesPerConnection,
};

const [measured, written, watched] = ["measured", "written", "watched"].map(
  (namespace) => `${server}/api/v1/namespaces/${namespace}/configmaps`,
);
const getUrl = `${measured}/cm-0?resourceVersion=0&timeout=1m0s`;
const listUrl = `${measured}?resourceVersion=0&timeout=1m0s`;
const watchUrl = `${watched}?allowWatchBookmarks=true&timeoutSeconds=${holdSeconds}&watch=true`;

const headers = { Authorization: `Bearer ${token}`, Accept: "application/json, */*", "Accept-Encoding": "gzip" };
const readParams = { headers };
const writeParams = { headers: { ...headers, "Content-Type": "application/json" } };

/**
 * Without a `name` tag, k6 would keep a time series for each object's URL.
 * @type {Record<"create" | "read" | "delete", import("k6/http").Params>}
 */
const stepParams = {
  create: { ...writeParams, responseType: "text", tags: { name: "create" } },
  read: { headers, responseType: "text", tags: { name: "read" } },
  delete: { headers, tags: { name: "delete" } },
};

const run = Date.now().toString(36);
const padding = "x".repeat(4000);
const bodyStart = `{"apiVersion":"v1","kind":"ConfigMap","metadata":{"namespace":"written","labels":{"kperf-host.io/run":"${run}"}`;

/** @returns {void} */
export function gets() {
  http.get(getUrl, readParams);
}

/** @returns {void} */
export function lists() {
  http.get(listUrl, readParams);
}

/** @returns {void} */
export function plainLists() {
  http.get(listUrl, { headers: { ...headers, "Accept-Encoding": "identity" } });
}

/** @returns {void} */
export function watches() {
  // Connect first, or each request of the batch would start a TLS handshake.
  http.get(`${server}/version`, readParams);
  http.batch(Array(watchesPerConnection).fill({ method: "GET", url: watchUrl, params: readParams }));
}

/** @returns {void} */
export function workflows() {
  const owner = `user-${execution.scenario.iterationInTest}`;
  const created = http.post(written, `${bodyStart},"generateName":"cm-"},"data":{"owner":"${owner}"}}`, stepParams.create);
  const url = `${written}/${created.json("metadata.name")}`;
  if (check(http.get(url, stepParams.read), { owner: (response) => response.json("data.owner") === owner })) {
    http.del(url, null, stepParams.delete);
  }
}

/** @returns {void} */
export function creates() {
  const index = execution.scenario.iterationInTest;
  const body = `${bodyStart},"name":"cm-${run}-${index}"},"data":{"owner":"user-${index}","text":"${padding}"}}`;
  http.post(written, body, writeParams);
}
