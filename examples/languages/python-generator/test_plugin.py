import json
import unittest

from wit_world.imports.requests import OpenContext

import plugin


def open_source(shard: int = 0, **overrides: object) -> plugin.Source:
    """Opens the generator as the host does, with the schema's defaults for omitted keys."""
    defaults = {key: schema["default"] for key, schema in plugin.SCHEMA["properties"].items()}
    context = OpenContext(seed=1, shard=shard, shards=2, deadline_ms=0, labels=[])
    source = plugin.Generator().open(context, json.dumps(defaults | overrides)).requests
    assert isinstance(source, plugin.Source)
    return source


class GeneratorTest(unittest.TestCase):
    def test_gets_only_the_configured_pods(self) -> None:
        source = open_source(namespaces=1, pods=2)
        requests = [source.request() for _ in range(100)]
        self.assertEqual(
            {request.path for request in requests if request.template == 0},
            {f"/api/v1/namespaces/ns-0/pods/pod-{pod}?resourceVersion=0" for pod in (0, 1)},
        )

    def test_each_shard_has_its_own_reproducible_requests(self) -> None:
        self.assertEqual(open_source(shard=0).next(20), open_source(shard=0).next(20))
        self.assertNotEqual(open_source(shard=0).next(20), open_source(shard=1).next(20))
