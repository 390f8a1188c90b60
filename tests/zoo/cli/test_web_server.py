"""The server of the pages answers only those who know its whole address."""

import json
import os
import stat
import sys
import threading
import webbrowser
from http.client import HTTPConnection
from pathlib import Path
from urllib.parse import urlsplit
from urllib.request import url2pathname

import pytest

from tests.support.paths import ROOT
from zoo.cli.web_server import INCLUDE, create_server, run_server


@pytest.fixture
def page(tmp_path):
    (tmp_path / "head.html").write_text("<title>Mine</title>")
    (tmp_path / "page.html").write_text("<!-- include head.html -->")
    return tmp_path / "page.html"


def ask(server, path, body=None):
    connection = HTTPConnection("127.0.0.1", server.server_port, timeout=30)
    connection.request("POST" if body else "GET", path, body)
    answer = connection.getresponse()
    return answer.status, answer.read()


def test_a_request_without_the_secret_reaches_nothing(page):
    asked = []
    with (
        create_server(page, lambda *request: asked.append(request)) as server,
        create_server(page, print) as other,
    ):
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        own, others = (urlsplit(each.address).path for each in (server, other))
        for start in "/", "//", others, own[:-2] + "/", "/%C3%A9/":
            for path, body in (start, None), (f"{start}image/0", None), (f"{start}swap", "[]"):
                status, content = ask(server, path, body)
                assert status == 403
                assert own[1:-1].encode() not in content
        assert asked == []
        assert ask(server, own) == (200, b"<title>Mine</title>")
        assert ask(server, f"{own}swap", "[1]")[0] == 200
        assert asked == [("/swap", [1])]
        status, content = ask(server, f"{own}swap", "nonsense")
        assert (status, bool(json.loads(content)["error"])) == (400, True)
        server.shutdown()


@pytest.mark.slow
def test_the_secret_is_in_no_command_line(page, tmp_path, monkeypatch, capsys):
    server, opened = create_server(page, print), []

    def open_browser(url):
        file = Path(url2pathname(urlsplit(url).path))
        opened.append((url, file.read_text(), stat.S_IMODE(file.stat().st_mode)))
        server.shutdown()

    monkeypatch.setattr(Path, "home", lambda: tmp_path)
    monkeypatch.setattr("webbrowser.open", open_browser)
    run_server(server, browser=True)
    [(url, content, mode)] = opened
    assert server.secret not in url
    assert server.address in content
    assert server.address in capsys.readouterr().err
    assert mode == 0o600 or os.name == "nt"
    assert not list(tmp_path.glob("keypoint-zoo-*"))


TEXT_BROWSER = """
import re, sys
from urllib.request import ProxyHandler, build_opener
read = lambda url: build_opener(ProxyHandler({})).open(url, timeout=10).read().decode()
print(read(re.search('url=(.*)"', read(sys.argv[1]))[1]))
"""


@pytest.mark.slow
def test_a_browser_that_python_waits_for_gets_the_page(page, tmp_path, monkeypatch, capfd):
    server = create_server(page, print)
    browser = webbrowser.GenericBrowser([sys.executable, "-c", TEXT_BROWSER, "%s"])  # as for lynx

    def browse_and_stop(url):
        browser.open(url)
        threading.Thread(target=server.shutdown, daemon=True).start()

    monkeypatch.setattr(Path, "home", lambda: tmp_path)
    monkeypatch.setattr("webbrowser.open", browse_and_stop)
    run_server(server, browser=True)
    assert capfd.readouterr().out.strip() == "<title>Mine</title>"


def test_every_file_that_a_page_includes_exists():
    included = [
        page.parent / name.decode()
        for page in (ROOT / "zoo").rglob("*.html")
        for name in INCLUDE.findall(page.read_bytes())
    ]
    assert len(included) > 5
    assert [file for file in included if not file.is_file()] == []
