"""Pages on this machine; nothing that they show leaves it."""

from __future__ import annotations

import contextlib
import json
import os
import webbrowser
from collections.abc import Callable
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from zoo.cli.output import notice

PNG = b"\x89PNG"


def create_server(
    page: Path, answer: Callable[[str, Any], Any], port: int = 0
) -> ThreadingHTTPServer:
    """Return a server of a page on this machine, not yet running.

    Args:
        page: the HTML file.
        answer: called with a path and the JSON value that was sent with it, None if there is none.
            Returns a picture's bytes, or a JSON value. A LookupError says that there is no such
            thing, a ValueError, TypeError or OSError what is wrong with the value.
        port: 0 for any free one; then in ``server_port``.

    Raises:
        OSError: the port is taken.
    """

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            if self.path == "/":
                self._send("text/html; charset=utf-8", page.read_bytes())
            else:
                self._answer(None)

        def do_POST(self) -> None:
            # a page of another site cannot send this type without being asked first
            if self.headers["Content-Type"] != "application/json":
                self.send_error(HTTPStatus.NOT_FOUND)
                return
            self._answer(self.rfile.read(int(self.headers["Content-Length"] or 0)))

        def _answer(self, body: bytes | None) -> None:
            try:
                found = answer(self.path, None if body is None else json.loads(body))
            except LookupError:
                self.send_error(HTTPStatus.NOT_FOUND)
            except (ValueError, TypeError, OSError) as error:
                said = json.dumps({"error": str(error)}).encode()
                self._send("application/json", said, HTTPStatus.BAD_REQUEST)
            else:
                if isinstance(found, bytes):
                    kind = "image/png" if found.startswith(PNG) else "image/jpeg"
                    self._send(kind, found)
                else:
                    self._send("application/json", json.dumps(found).encode())

        def _send(self, kind: str, data: bytes, status: int = HTTPStatus.OK) -> None:
            self.send_response(status)
            self.send_header("Content-Type", kind)
            self.send_header("Content-Length", str(len(data)))
            self.send_header("Cache-Control", "no-store")
            self.end_headers()
            self.wfile.write(data)

        def parse_request(self) -> bool:
            if not super().parse_request():
                return False
            # a name of another site that leads here would let its page read the pictures
            if (self.headers["Host"] or "").rpartition(":")[0] in ("127.0.0.1", "localhost"):
                return True
            self.send_error(HTTPStatus.FORBIDDEN)
            return False

        def log_message(self, *_: Any) -> None:
            pass

    class Server(ThreadingHTTPServer):
        allow_reuse_address = os.name != "nt"  # Windows would let it share a port that is in use

    return Server(("127.0.0.1", port), Handler)


def run_server(server: ThreadingHTTPServer, *, browser: bool) -> None:
    """Run a server until Ctrl-C; tell its address, and open it in the browser if wanted."""
    with server:
        address = f"http://127.0.0.1:{server.server_port}/"
        notice(f"{address}  (Ctrl-C when you have finished)")
        if browser:
            webbrowser.open(address)
        with contextlib.suppress(KeyboardInterrupt):
            server.serve_forever()
