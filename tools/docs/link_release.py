"""Point the README and the package's metadata at the repository, before a release is built.

PyPI shows the README alone, where relative links lead nowhere. This rewrites README.md and
pyproject.toml in the working directory, so run it in a checkout that is thrown away.
"""

import argparse
import re
from pathlib import Path

# Code is matched first, so that what looks like a link in it stays.
CODE_OR_LINK = re.compile(r"```.*?```|`[^`\n]*`|\]\((?!\w+:|#)(?P<path>[^)\s]+)", re.DOTALL)
IMAGE_SUFFIXES = (".gif", ".jpg", ".png", ".svg", ".webp")


def make_links_absolute(markdown: str, repository: str, tag: str) -> str:
    """Return a page whose relative links lead to the files of a tag on GitHub."""

    def replace(match: re.Match[str]) -> str:
        if match["path"] is None:
            return match[0]
        view = "raw" if match["path"].endswith(IMAGE_SUFFIXES) else "blob"
        return f"]({repository}/{view}/{tag}/{match['path']}"

    return CODE_OR_LINK.sub(replace, markdown)


def main() -> None:
    """Rewrite both files."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("repository", help="its address on GitHub")
    parser.add_argument("tag", help="of the release")
    args = parser.parse_args()

    readme = Path("README.md")
    text = make_links_absolute(readme.read_text("utf-8"), args.repository, args.tag)
    readme.write_text(text, "utf-8")
    urls = {
        "Source": args.repository,
        "Documentation": f"{args.repository}/blob/{args.tag}/docs/index.md",
        "Changelog": f"{args.repository}/blob/{args.tag}/CHANGELOG.md",
    }
    with Path("pyproject.toml").open("a", encoding="utf-8") as project:
        project.write("\n[project.urls]\n")
        project.writelines(f'{name} = "{url}"\n' for name, url in urls.items())


if __name__ == "__main__":
    main()
