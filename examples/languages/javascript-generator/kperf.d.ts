// JavaScript types of the generator interface. `wit/deps` documents each field.

interface Label { key: string; value: string }
interface Failure { code: string; message: string; hints: Label[] }
interface PluginInfo { name: string; version: string; summary: string; configSchema: string }
interface OpenContext { seed: bigint; shard: number; shards: number; deadlineMs: bigint; labels: Label[] }
interface Column { name: string; numbers: ArrayLike<bigint>; text: Uint8Array }

interface Template {
  series: string;
  method: string;
  path: string;
  headers: Label[];
  body: Uint8Array;
  kind: '' | 'request' | 'watch' | 'watch-list';
  capture: string[];
  hints: Label[];
}

interface Batch {
  count: number;
  template: number[];
  pathLen: number[];
  bodyLen: number[];
  tag: bigint[];
  arena: Uint8Array;
  extra: Column[];
  done: boolean;
}

interface Outcomes {
  count: number;
  tag: BigUint64Array;
  template: Uint32Array;
  status: Uint32Array;
  serviceNs: BigUint64Array;
  size: BigUint64Array;
  captureLen: Uint32Array;
  arena: Uint8Array;
  extra: Column[];
}
