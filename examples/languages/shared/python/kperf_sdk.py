"""Converts between plain objects and the columns in which a generator exchanges requests and outcomes with kperf-host.

`kperf-host plugin update-sdk` replaces this file. `wit/deps/kperf-workload/workload.wit` documents each field.
"""

import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from itertools import accumulate, pairwise
from typing import Any, Literal

from componentize_py_types import Err
from wit_world.imports.requests import Batch, Column, Outcomes, Template
from wit_world.imports.vocabulary import Failure, Label


@dataclass(slots=True)
class Request:
    """One request. An empty path or body is taken from the template."""

    path: str = ""
    template: int = 0
    """Index into the templates that `open` returned."""
    body: bytes = b""
    tag: int = 0
    """Returned in the request's outcome."""
    headers: Mapping[str, str] | None = None
    """Headers that the template does not set."""
    hold_ms: int = 0
    deadline_ms: int = 0


@dataclass(slots=True)
class Outcome:
    """The outcome of one request."""

    tag: int
    template: int
    status: int
    """HTTP status code; 0 if there was no response."""
    error_class: str
    """Empty on success, otherwise `http`, `timeout`, `connection`, `http2-protocol` or `unknown`."""
    service_ns: int
    size: int
    captures: list[Any]
    """One value for each entry of the template's `capture`, or `None` if the value is missing. Empty if there was no response."""


def template(
    series: str,
    path: str = "",
    *,
    method: str = "GET",
    headers: Mapping[str, str] | None = None,
    body: bytes = b"",
    kind: Literal["request", "watch", "watch-list"] = "request",
    capture: Iterable[str] = (),
    hints: Mapping[str, str] | None = None,
) -> Template:
    """Returns a request template. `series` names its row in the results."""
    return Template(series, method, path, _labels(headers), body, kind, list(capture), _labels(hints))


def invalid_config(key: str, message: str) -> Err[Failure]:
    """Returns the exception that rejects a configuration key. The host adds the key's location."""
    return Err(Failure("invalid-config", message, [Label("key", key)]))


def encode_batch(requests: Sequence[Request], *, done: bool = False) -> Batch:
    """Returns the result of `next`. With `done`, the generator has no further requests."""
    paths = [request.path.encode() for request in requests]
    body_len = _sparse([len(request.body) for request in requests])
    parts = [path + request.body for path, request in zip(paths, requests)] if body_len else paths
    extra = [
        Column("hold-ms", _sparse([request.hold_ms for request in requests]), b""),
        Column("deadline-ms", _sparse([request.deadline_ms for request in requests]), b""),
    ]
    for name in dict.fromkeys(name for request in requests if request.headers for name in request.headers):
        values = [(request.headers or {}).get(name, "").encode() for request in requests]
        extra.append(Column(f"header:{name}", list(map(len, values)), b"".join(values)))
    return Batch(
        count=len(requests),
        template=_sparse([request.template for request in requests]),
        path_len=list(map(len, paths)),
        body_len=body_len,
        tag=_sparse([request.tag for request in requests]),
        arena=b"".join(parts),
        extra=[column for column in extra if column.numbers],
        done=done,
    )


def decode_outcomes(outcomes: Outcomes) -> list[Outcome]:
    """Converts the argument of `observe`."""
    zeros = [0] * outcomes.count
    failure = next((column for column in outcomes.extra if column.name == "failure"), Column("failure", [], b""))
    rows = zip(
        outcomes.tag or zeros,
        outcomes.template or zeros,
        outcomes.status or zeros,
        map(bytes.decode, _split(failure.text, failure.numbers or zeros)),
        outcomes.service_ns or zeros,
        outcomes.size or zeros,
        map(decode_captures, _split(outcomes.arena, outcomes.capture_len or zeros)),
    )
    return [Outcome(*row) for row in rows]


def decode_captures(captured: bytes) -> list[Any]:
    """Converts the captured values of one response, such as `captured` in the outcome of a workflow step."""
    values: list[Any] = json.loads(captured.decode()) if captured else []
    return values


def _labels(labels: Mapping[str, str] | None) -> list[Label]:
    return [Label(key, value) for key, value in (labels or {}).items()]


def _sparse(column: list[int]) -> list[int]:
    """An empty column means 0 for every request, and is cheaper to transfer."""
    return column if any(column) else []


def _split(data: bytes, lengths: Iterable[int]) -> list[bytes]:
    return [data[start:end] for start, end in pairwise(accumulate(lengths, initial=0))]
