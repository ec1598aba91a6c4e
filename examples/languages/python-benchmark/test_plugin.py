import unittest
from unittest import mock

from wit_world.exports.benchmark import RunContext, Verdict
from wit_world.imports import cluster

import plugin


class BenchmarkTest(unittest.TestCase):
    def test_fails_if_a_request_fails(self) -> None:
        context = RunContext(run_id="abc", seed=1, start_unix_us=0, dry_run=False, labels=[])
        # Host functions exist only inside kperf-host, so the test replaces them.
        with mock.patch.object(cluster, "create_namespace") as create_namespace, mock.patch.object(cluster, "Bulk") as new_bulk:
            bulk = new_bulk.return_value.__enter__.return_value
            bulk.finish.side_effect = [mock.Mock(succeeded=2, failed=0), mock.Mock(succeeded=1, failed=1)]
            verdict = plugin.Benchmark().run(context, '{"objects": 2, "ratePerSecond": 10}')

        create_namespace.assert_called_once_with("configmaps-abc", [])
        operations = [action.operations[0] for call in bulk.push.call_args_list for action in call.args[0]]
        self.assertEqual(
            [(operation.verb, operation.name) for operation in operations],
            [("create", "cm-0"), ("create", "cm-1"), ("delete", "cm-0"), ("delete", "cm-1")],
        )
        self.assertEqual(verdict, Verdict(False, "ConfigMaps created: 2, deleted: 1, failed requests: 1"))
