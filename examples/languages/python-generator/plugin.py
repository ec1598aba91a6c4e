"""Gets random pods from the API server's watch cache."""

import json
from random import Random
from typing import Any

from wit_world import exports
from wit_world.exports import generator
from wit_world.imports.requests import Batch, OpenContext
from wit_world.imports.vocabulary import PluginInfo

import kperf_sdk as sdk

# The host validates the configuration against this schema, and applies its defaults, before calling `open`.
SCHEMA: dict[str, Any] = {
    "type": "object",
    "properties": {
        "namespaces": {
            "description": "Pods are in the namespaces `ns-0` to `ns-<namespaces - 1>`.",
            "type": "integer",
            "minimum": 1,
            "default": 4,
        },
        "pods": {
            "description": "Pods in each namespace are named `pod-0` to `pod-<pods - 1>`.",
            "type": "integer",
            "minimum": 1,
            "default": 100,
        },
    },
    "additionalProperties": False,
    "x-grants": ["get:pods"],
}


class Identity(exports.Identity):
    def describe(self) -> PluginInfo:
        return PluginInfo(
            name="hot-pods",
            version="0.1.0",
            summary="Gets random pods from the API server's watch cache.",
            config_schema=json.dumps(SCHEMA),
        )


class Source(generator.Source):
    """Generates the requests of one shard."""

    def __init__(self, config: dict[str, Any], random: Random) -> None:
        self.namespaces: int = config["namespaces"]
        self.pods: int = config["pods"]
        self.random = random

    def request(self) -> sdk.Request:
        # This is the hot path, and `random` is faster than `randrange`.
        namespace = int(self.random.random() * self.namespaces)
        pod = int(self.random.random() * self.pods)
        path = f"/api/v1/namespaces/ns-{namespace}/pods/pod-{pod}?resourceVersion=0"
        return sdk.Request(path)

    def next(self, limit: int) -> Batch:
        return sdk.encode_batch([self.request() for _ in range(limit)])


class Generator(exports.Generator):
    def open(self, context: OpenContext, config: str) -> generator.Opened:
        # Derive all randomness from the seed, so runs are reproducible. All shards get the same seed, so mix in the shard index.
        random = Random(f"{context.seed}/{context.shard}")
        templates = [
            sdk.template("GET /api/v1/namespaces/:namespace/pods/:name?resourceVersion=0"),
        ]
        return generator.Opened(templates, Source(json.loads(config), random))
