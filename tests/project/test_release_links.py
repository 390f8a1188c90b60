"""The page of a release on PyPI leads to the repository that has published it."""

import re
import subprocess
import sys

from tests.support.runs import ROOT

REPOSITORY = "https://example.invalid/owner/name"


def test_no_link_of_the_readme_stays_relative(tmp_path):
    kept = "`f[0](x)` [a](https://example.invalid) [b](#top)\n```\nf[0](x)\n```\n"
    readme = tmp_path / "README.md"
    readme.write_text(f"{kept}![c](c.png)\n{(ROOT / 'README.md').read_text('utf-8')}", "utf-8")
    script = ROOT / "tools/docs/link_release.py"
    subprocess.run([sys.executable, script, REPOSITORY, "v1"], cwd=tmp_path, check=True)

    text = readme.read_text("utf-8")
    assert text.startswith(f"{kept}![c]({REPOSITORY}/raw/v1/c.png)")
    assert f"]({REPOSITORY}/blob/v1/LICENSE)" in text
    assert not re.search(r"\]\((?!http|#)", text.removeprefix(kept))
    assert f'Source = "{REPOSITORY}"' in (tmp_path / "pyproject.toml").read_text()
    assert "[project.urls]" not in (ROOT / "pyproject.toml").read_text("utf-8")
