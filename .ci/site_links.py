"""An mdBook preprocessor that makes links which work on GitHub work in the site too.

Chapters from outside docs/ get a place in the site, images are embedded, and links to other files lead to GitHub.
"""

import base64
import json
import mimetypes
import os
import posixpath
import re
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parent.parent
# Code is matched first, so that text in it is never taken for a link.
CODE_OR_LINK = re.compile(r"^```.*?^```|`[^`]*`|\]\((?P<file>[^):#]+)(?P<anchor>#[^)]*)?\)", re.MULTILINE | re.DOTALL)


def repository() -> str:
    """OWNER/NAME of the repository that is being built. Outside GitHub Actions, the install page has the owner."""
    owner = re.findall(r"^ +owner=(\S+)$", (ROOT / "docs/install.md").read_text(encoding="utf-8"), re.MULTILINE)[0]
    return os.environ.get("GITHUB_REPOSITORY", f"{owner}/kperf-host")


def chapters(items: list[Any]) -> Iterator[dict[str, Any]]:
    for item in items:
        if isinstance(item, dict) and "Chapter" in item:
            yield item["Chapter"]
            yield from chapters(item["Chapter"]["sub_items"])


def source_of(chapter: dict[str, Any]) -> str:
    return posixpath.normpath(f"docs/{chapter['source_path']}")


def site_path(source: str) -> str:
    return source.removeprefix("docs/").replace("README.md", "index.md")


def rewrite_links(text: str, source: str, sources: set[str]) -> str:
    def rewrite(match: re.Match[str]) -> str:
        if not match["file"]:
            return match[0]
        target = posixpath.normpath(posixpath.join(posixpath.dirname(source), match["file"]))
        if not (ROOT / target).exists():
            sys.exit(f"{source}: broken link to {match['file']}")
        media_type = mimetypes.guess_file_type(target)[0] or ""
        # The table of contents is the site's sidebar, not one of its pages.
        is_copied = target.startswith("docs/") and target != "docs/SUMMARY.md" and (ROOT / target).is_file()
        if target in sources or is_copied:
            url = posixpath.relpath(site_path(target), posixpath.dirname(site_path(source)) or ".")
        elif media_type.startswith("image/"):
            url = f"data:{media_type};base64,{base64.b64encode((ROOT / target).read_bytes()).decode()}"
        else:
            view = "tree" if (ROOT / target).is_dir() else "blob"
            url = f"https://github.com/{repository()}/{view}/HEAD/{target}"
        return f"]({url}{match['anchor'] or ''})"

    return CODE_OR_LINK.sub(rewrite, text)


def main() -> None:
    # mdBook first asks whether the preprocessor supports the renderer.
    if sys.argv[1:2] == ["supports"]:
        return
    _context, book = json.load(sys.stdin.buffer)
    pages = list(chapters(book["items"]))
    sources = {source_of(page) for page in pages}
    for page in pages:
        page["content"] = rewrite_links(page["content"], source_of(page), sources)
        page["path"] = site_path(source_of(page))
    json.dump(book, sys.stdout)


main()
