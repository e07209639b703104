"""Hooks for MkDocs, which make a site from Markdown that is written for GitHub.

README.md is the front page, and the lists in docs/README.md are the navigation. A file or folder outside of docs/ gets a page below
source/ if something links to it. Unless a name says otherwise, paths begin at the top of the repository.
"""

import posixpath
import re
import subprocess
from collections.abc import Callable
from pathlib import Path

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.exceptions import PluginError
from mkdocs.structure.files import File, Files, InclusionLevel
from mkdocs.structure.pages import Page

HERE = Path(__file__).resolve().parent
TOP = HERE.parent.parent
ASSETS = {
    "assets/site.css": HERE / "site.css",
    "assets/mermaid.js": HERE / "node_modules/@mermaid-js/tiny/dist/mermaid.tiny.js",
}

# This also matches code, so that what looks like a link in there is left alone.
CODE_OR_LINK = re.compile(r"^ *(?P<fence>```+).*?^ *(?P=fence)|`[^`\n]*`|\]\((?P<target>[^)\s#:]+)(?P<anchor>#[^)\s]*)?\)", re.M | re.S)
INDEX = "docs/README.md"
SECTION = re.compile(r"^## ([^\n]+)\n(.*?)(?=^## |\Z)", re.M | re.S)
ENTRY = re.compile(r"^- \[([^\]]+)\]\(([^)#]+)\)", re.M)
NOT_SEARCHED = "---\nsearch:\n  exclude: true\n---\n"


def site_path(path: str) -> str:
    """Return where a file or folder is among the site's sources."""
    if path == "README.md":
        return "index.md"
    if path == INDEX:
        return "contents.md"
    if path.startswith("docs/"):
        return path.removeprefix("docs/")
    return "source/" + path.removesuffix(".md") + ".md"


def rewrite_links(path: str, markdown: str, found: Callable[[str], None]) -> str:
    """Make a page's links point into the site, and call found with each target. MkDocs reports those that don't exist."""

    def rewrite(match: re.Match[str]) -> str:
        if not match["target"]:
            return match[0]
        target = posixpath.normpath(posixpath.join(posixpath.dirname(path), match["target"]))
        found(target)
        relative = posixpath.relpath(site_path(target), posixpath.dirname(site_path(path)) or ".")
        return f"]({relative}{match['anchor'] or ''})"

    return CODE_OR_LINK.sub(rewrite, markdown)


def folder_page(path: str) -> str:
    """Return a list of the files that git has in a folder, except the tests."""
    names = subprocess.check_output(["git", "ls-files", "--", ":!*_test.go", ":!*testdata/*"], cwd=TOP / path, text=True).splitlines()
    items = [f"- [`{name}`]({posixpath.basename(path)}/{name})\n" for name in names]
    return f"{NOT_SEARCHED}# {path}/\n\n{''.join(items)}"


def markdown_of(path: str) -> str:
    """Return the page for a file or folder."""
    if (TOP / path).is_dir():
        return folder_page(path)
    text = (TOP / path).read_text(encoding="utf-8", errors="replace")
    if path.endswith(".md"):
        return text
    fence = "`" * 8
    return f"{NOT_SEARCHED}# `{path}`\n\n{fence}{Path(path).suffix.removeprefix('.')}\n{text.rstrip()}\n{fence}\n"


def on_config(config: MkDocsConfig) -> None:
    """Make the navigation. The design pages aren't in the index, because docs/architecture.md leads to them."""
    sections = SECTION.findall(markdown_of(INDEX))
    if not sections:
        raise PluginError(f"{INDEX} has no lists of pages")
    config.nav = [{"Overview": "index.md"}, {"All pages": site_path(INDEX)}]
    for section, entries in sections:
        pages = [{title: site_path(posixpath.normpath(f"docs/{path}"))} for title, path in ENTRY.findall(entries)]
        config.nav.append({section: pages})
    config.nav.append({"Design": [f"design/{page.name}" for page in sorted(TOP.glob("docs/design/*.md"))]})


def on_files(files: Files, config: MkDocsConfig) -> None:
    """Add everything that the pages link to, and rewrite their links."""
    waiting = ["README.md", INDEX] + [f"docs/{file.src_uri}" for file in files.documentation_pages()]
    seen = set(waiting)

    def found(target: str) -> None:
        if target not in seen and not target.startswith(("docs/", "../")) and (TOP / target).exists():
            seen.add(target)
            waiting.append(target)

    while waiting:
        path = waiting.pop()
        markdown = rewrite_links(path, markdown_of(path), found)
        file = files.get_file_from_path(site_path(path))
        if file is None:
            files.append(File.generated(config, site_path(path), content=markdown, inclusion=InclusionLevel.NOT_IN_NAV))
        else:
            file.content_string = markdown
    for uri, source in ASSETS.items():
        files.append(File.generated(config, uri, abs_src_path=str(source)))


def on_page_content(html: str, page: Page, config: MkDocsConfig, files: Files) -> str:
    """Remove the backslash from a | in a table's code, as GitHub does."""
    return re.sub(r"<td>.*?</td>", lambda cell: cell[0].replace(r"\|", "|"), html)
