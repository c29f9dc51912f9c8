"""MkDocs hooks that build the site from pages that are written for GitHub.

The site has the repository's layout, so the same relative links work in both.
"""

import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

# Only hack/site installs MkDocs, so the type check cannot see it.
from mkdocs.structure.files import File  # type: ignore[import-not-found,unused-ignore]

ROOT = Path(__file__).resolve().parent.parent
SOURCES = ("*.md", "LICENSE", "docs/**/*", "manifests/**/*", "*/README.md", "hack/*.toml")
# Pages link to these directories, which GitHub lists by itself.
LISTINGS = {
    "docs/decisions": "Decision records",
    "docs/reference": "Reference",
    "manifests/overlays/cni-routed/bootstrap": "Bootstrap files",
}
LINK_TARGET = re.compile(r"(?<=\]\()[\w./-]+(?=\))")
LIST_MARKER = re.compile(r"(\d+\.|-) ")


def on_files(files: Any, config: Any) -> None:
    """Replaces the files of docs_dir with SOURCES and LISTINGS."""
    for file in [file for file in files if file.src_dir == config.docs_dir]:
        files.remove(file)
    for path in sorted({path for pattern in SOURCES for path in ROOT.glob(pattern)}):
        if path.is_file():
            name = str(path.relative_to(ROOT))
            files.append(File(name, str(ROOT), config.site_dir, config.use_directory_urls))
    for directory, title in LISTINGS.items():
        paths = sorted((ROOT / directory).iterdir())
        content = f"# {title}\n\n" + "".join(f"- [{_title(p)}]({p.name})\n" for p in paths)
        files.append(File.generated(config, f"{directory}/README.md", content=content))


def on_page_markdown(markdown: str, page: Any, **_: object) -> str:
    """Points links to directories at their README, and adapts the lists."""
    directory = (ROOT / page.file.src_uri).parent

    def target(link: re.Match[str]) -> str:
        return f"{link[0].rstrip('/')}/README.md" if (directory / link[0]).is_dir() else link[0]

    return "\n".join(_indent_lists(LINK_TARGET.sub(target, markdown)))


def _title(path: Path) -> str:
    if path.suffix != ".md":
        return path.name
    lines = path.read_text(encoding="utf-8").splitlines()
    return next((line[2:] for line in lines if line.startswith("# ")), path.name)


def _indent_lists(markdown: str) -> Iterator[str]:
    """GitHub aligns a list item's content with its text, but Python-Markdown needs four spaces."""
    padding, is_code = "", False
    for line in markdown.splitlines():
        if line.startswith(" "):
            line = padding + line
        elif line:
            is_code ^= line.startswith("```")
            marker = None if is_code else LIST_MARKER.match(line)
            padding = " " * (4 - marker.end()) if marker else ""
        yield line
