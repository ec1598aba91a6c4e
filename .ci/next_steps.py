"""Applies the diff blocks in the README of the plugin project in the working directory."""

import re
import sys
from pathlib import Path


def hunk_side(hunk: str, skip_prefix: str) -> str:
    """The lines of a hunk before it is applied, or after."""
    return "".join(line[1:] + "\n" for line in hunk.splitlines() if not line.startswith(skip_prefix))


def apply(path: Path, hunk: str) -> None:
    text = "\n" + (path.read_text() if path.exists() else "")
    before, after = hunk_side(hunk, "+"), hunk_side(hunk, "-")
    if not before:
        text += "\n" + after
    elif text.count("\n" + before) == 1:
        text = text.replace("\n" + before, "\n" + after)
    else:
        sys.exit(f"README.md: {path} does not have these lines exactly once:\n{before}")
    path.write_text(text.lstrip("\n"))


for name, block in re.findall(r"^```diff (\S+)\n(.*?)^```", Path("README.md").read_text(), re.MULTILINE | re.DOTALL):
    for hunk in block.split("@@\n"):
        apply(Path(name), hunk)
