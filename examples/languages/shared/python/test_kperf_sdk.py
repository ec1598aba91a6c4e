import unittest

from wit_world.imports.requests import Batch, Column, Outcomes

from kperf_sdk import Outcome, Request, decode_outcomes, encode_batch


class SdkTest(unittest.TestCase):
    def test_encodes_every_column(self) -> None:
        requests = [Request("/a", body="é".encode(), tag=7, hold_ms=5), Request(template=1, headers={"x": "ü"}, deadline_ms=9), Request("/b")]
        extra = [Column("hold-ms", [5, 0, 0], b""), Column("deadline-ms", [0, 9, 0], b""), Column("header:x", [0, 2, 0], "ü".encode())]
        expected = Batch(3, [0, 1, 0], [2, 0, 2], [2, 0, 0], [7, 0, 0], "/aé/b".encode(), extra, True)
        self.assertEqual(encode_batch(requests, done=True), expected)

    def test_decodes_captures_and_empty_columns(self) -> None:
        failure = Column("failure", [0, 7, 4], b"timeouthttp")
        outcomes = Outcomes(3, [], [0, 1, 0], [200, 0, 409], [5, 6, 7], [], [6, 0, 6], '["é"][null]'.encode(), [failure])
        expected = [Outcome(0, 0, 200, "", 5, 0, ["é"]), Outcome(0, 1, 0, "timeout", 6, 0, []), Outcome(0, 0, 409, "http", 7, 0, [None])]
        self.assertEqual(decode_outcomes(outcomes), expected)
