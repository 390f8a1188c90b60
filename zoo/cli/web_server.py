"""A local HTTP server for the browser pages; it answers only those who know its address.

Every account of a machine can reach its ports, so the address holds a secret. That is a part of
the path and no cookie, since a browser sends a cookie to all ports of a host. Pages therefore ask
for relative paths, such as ``state``.
"""

import contextlib
import json
import os
import re
import secrets
import tempfile
import threading
import webbrowser
from collections.abc import Callable
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from zoo.cli.output import notice

PNG_SIGNATURE = b"\x89PNG"
INCLUDE = re.compile(rb"<!-- include ([\w./]+) -->")
WRONG_ADDRESS_PAGE = b"""<!doctype html>
<html lang="en">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>Open the new address</title>
<body style="max-width: 40rem; margin: 2rem auto; padding: 0 1rem; font: 16px/1.4 system-ui">
<h1>This address is outdated or incomplete</h1>
<p>The command makes a new address each time that it starts. Open the one that it has printed in
the terminal, with its last slash, and close this tab.</p>
"""


class PageServer(ThreadingHTTPServer):
    """The server of one page, on localhost."""

    allow_reuse_address = os.name != "nt"  # Windows would let it share a port that is in use

    def __init__(self, port: int, handler: type[BaseHTTPRequestHandler]) -> None:
        self.secret = secrets.token_hex(16)
        self.launch_file: Path | None = None
        super().__init__(("127.0.0.1", port), handler)

    @property
    def address(self) -> str:
        """The URL of the page, with its secret."""
        return f"http://127.0.0.1:{self.server_port}/{self.secret}/"

    def open_browser(self) -> None:
        """Show the page by way of a file that only the user can read.

        The address itself would stand in the browser's command line, which all accounts can list.
        The file is in the home folder, since a browser from a snap can read no other.
        """
        with tempfile.NamedTemporaryFile(
            "w",
            encoding="utf-8",
            prefix="keypoint-zoo-",
            suffix=".html",
            dir=Path.home(),
            delete=False,
        ) as file:
            self.launch_file = Path(file.name)
            file.write(f'<meta http-equiv="refresh" content="0; url={self.address}">')
        # With a browser in the terminal, such as lynx, this call lasts until the user quits it.
        uri = self.launch_file.as_uri()
        threading.Thread(target=webbrowser.open, args=(uri,), daemon=True).start()

    def remove_launch_file(self) -> None:
        """Delete the file of `open_browser`, if there is one."""
        if self.launch_file is not None:
            self.launch_file.unlink(missing_ok=True)

    def server_close(self) -> None:
        self.remove_launch_file()
        super().server_close()


def create_server(page: Path, handler: Callable[[str, Any], Any], port: int = 0) -> PageServer:
    """Return a server for a page, bound to localhost but not yet running.

    Args:
        page: the HTML file. ``<!-- include NAME -->`` in it stands for the file at that path.
        handler: called with a request's path after the secret, and its JSON body or None. Returns
            an encoded image or a JSON value. A LookupError becomes status 404. A ValueError or
            TypeError becomes status 400 with its message, and an OSError, which may pass, 503.
        port: 0 for any free port, which ``server_port`` then holds.

    Raises:
        OSError: the port is taken.
    """

    class Handler(BaseHTTPRequestHandler):
        server: PageServer

        def do_GET(self) -> None:
            if self.path == "/":
                self.server.remove_launch_file()
                html = page.read_bytes()
                html = INCLUDE.sub(lambda m: (page.parent / m[1].decode()).read_bytes(), html)
                self._send("text/html; charset=utf-8", html)
            else:
                self._dispatch(None)

        def do_POST(self) -> None:
            self._dispatch(self.rfile.read(int(self.headers["Content-Length"] or 0)))

        def _dispatch(self, body: bytes | None) -> None:
            try:
                result = handler(self.path, None if body is None else json.loads(body))
            except LookupError:
                self.send_error(HTTPStatus.NOT_FOUND)
            except (ValueError, TypeError, OSError) as error:
                payload = json.dumps({"error": str(error)}).encode()
                may_pass = isinstance(error, OSError)
                status = HTTPStatus.SERVICE_UNAVAILABLE if may_pass else HTTPStatus.BAD_REQUEST
                self._send("application/json", payload, status)
            else:
                if isinstance(result, bytes):
                    content_type = "image/png" if result.startswith(PNG_SIGNATURE) else "image/jpeg"
                    self._send(content_type, result)
                else:
                    self._send("application/json", json.dumps(result).encode())

        def _send(self, content_type: str, data: bytes, status: int = HTTPStatus.OK) -> None:
            self.send_response(status)
            self.send_header("Content-Type", content_type)
            self.send_header("Content-Length", str(len(data)))
            self.send_header("Cache-Control", "no-store")
            with contextlib.suppress(ConnectionError):  # the page was closed meanwhile
                self.end_headers()
                self.wfile.write(data)

        def parse_request(self) -> bool:
            if not super().parse_request():
                return False
            secret, slash, rest = self.path.removeprefix("/").partition("/")
            if slash and secrets.compare_digest(secret.encode(), self.server.secret.encode()):
                self.path = f"/{rest}"
                return True
            self._send("text/html; charset=utf-8", WRONG_ADDRESS_PAGE, HTTPStatus.FORBIDDEN)
            return False

        def log_message(self, *_: Any) -> None:
            pass

    return PageServer(port, Handler)


def run_server(server: PageServer, *, browser: bool) -> None:
    """Run a server until Ctrl-C; print its address, and open it in the browser if wanted."""
    with server, contextlib.suppress(KeyboardInterrupt):
        notice(f"{server.address}  (Ctrl-C when you have finished)")
        if browser:
            with contextlib.suppress(OSError):  # without a home folder, the printed address serves
                server.open_browser()
        server.serve_forever()
