"""Gets random pods from the API server's watch cache."""

import json
from random import Random
from typing import Any

from wit_world import exports
from wit_world.exports import generator
from wit_world.imports.requests import Batch, OpenContext, Template
from wit_world.imports.vocabulary import PluginInfo

# The host validates the configuration against this schema before calling `open`.
SCHEMA = {
    "type": "object",
    "properties": {
        "namespaces": {
            "description": "Pods are in the namespaces `ns-0` to `ns-<namespaces - 1>`.",
            "type": "integer",
            "minimum": 1,
        },
        "pods": {
            "description": "Pods in each namespace are named `pod-0` to `pod-<pods - 1>`.",
            "type": "integer",
            "minimum": 1,
        },
    },
    "required": ["namespaces", "pods"],
    "additionalProperties": False,
    "default": {"namespaces": 10, "pods": 100},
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
    def __init__(self, config: dict[str, Any], random: Random) -> None:
        self.namespaces: int = config["namespaces"]
        self.pods: int = config["pods"]
        self.random = random

    def path(self) -> bytes:
        # This is the hot path, and `random` is faster than `randrange`.
        namespace = int(self.random.random() * self.namespaces)
        pod = int(self.random.random() * self.pods)
        return f"/api/v1/namespaces/ns-{namespace}/pods/pod-{pod}?resourceVersion=0".encode()

    def next(self, limit: int) -> Batch:
        paths = [self.path() for _ in range(limit)]
        # An empty column means 0 for every request: the first template, no body, no tag.
        return Batch(
            count=limit,
            template=[],
            path_len=[len(path) for path in paths],
            body_len=[],
            tag=[],
            arena=b"".join(paths),
            extra=[],
            done=False,
        )


class Generator(exports.Generator):
    def open(self, context: OpenContext, config: str) -> generator.Opened:
        # Derive all randomness from the seed, so runs are reproducible. All shards get the same seed, so mix in the shard index.
        random = Random(f"{context.seed}/{context.shard}")
        template = Template(
            series="GET /api/v1/namespaces/:namespace/pods/:name?resourceVersion=0",
            method="GET",
            path="",  # set per request
            headers=[],
            body=b"",
            kind="",
            capture=[],
            hints=[],
        )
        return generator.Opened([template], Source(json.loads(config), random))
