"""A local HTTP server for the browser pages; it accepts only requests from this machine."""

from __future__ import annotations

import contextlib
import json
import os
import re
import webbrowser
from collections.abc import Callable
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from zoo.cli.output import notice

PNG_SIGNATURE = b"\x89PNG"
INCLUDE = re.compile(rb"<!-- include ([\w.]+) -->")


def create_server(
    page: Path, handler: Callable[[str, Any], Any], port: int = 0
) -> ThreadingHTTPServer:
    """Return a server for a page, bound to localhost but not yet running.

    Args:
        page: the HTML file. ``<!-- include NAME -->`` in it stands for the file NAME beside it.
        handler: called with a request's path and its JSON body, or None without a body. Returns
            an encoded image or a JSON value. A LookupError becomes status 404; a ValueError,
            TypeError or OSError becomes status 400 with its message.
        port: 0 for any free port, which ``server_port`` then holds.

    Raises:
        OSError: the port is taken.
    """

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            if self.path == "/":
                self._send("text/html; charset=utf-8", _read_page(page))
            else:
                self._dispatch(None)

        def do_POST(self) -> None:
            # prevents CSRF: another site cannot send this type without a CORS preflight
            if self.headers["Content-Type"] != "application/json":
                self.send_error(HTTPStatus.NOT_FOUND)
                return
            self._dispatch(self.rfile.read(int(self.headers["Content-Length"] or 0)))

        def _dispatch(self, body: bytes | None) -> None:
            try:
                result = handler(self.path, None if body is None else json.loads(body))
            except LookupError:
                self.send_error(HTTPStatus.NOT_FOUND)
            except (ValueError, TypeError, OSError) as error:
                payload = json.dumps({"error": str(error)}).encode()
                self._send("application/json", payload, HTTPStatus.BAD_REQUEST)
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
            # prevents DNS rebinding, by which another site could read the images
            host = self.headers["Host"] or ""
            # A browser names the site that sends a request; other programs name none.
            is_own = self.headers["Origin"] in (None, f"http://{host}")
            if is_own and host.rpartition(":")[0] in ("127.0.0.1", "localhost"):
                return True
            self.send_error(HTTPStatus.FORBIDDEN)
            return False

        def log_message(self, *_: Any) -> None:
            pass

    class Server(ThreadingHTTPServer):
        allow_reuse_address = os.name != "nt"  # Windows would let it share a port that is in use

    return Server(("127.0.0.1", port), Handler)


def _read_page(page: Path) -> bytes:
    return INCLUDE.sub(
        lambda name: page.with_name(name[1].decode()).read_bytes(), page.read_bytes()
    )


def run_server(server: ThreadingHTTPServer, *, browser: bool) -> None:
    """Run a server until Ctrl-C; print its address, and open it in the browser if wanted."""
    with server:
        address = f"http://127.0.0.1:{server.server_port}/"
        notice(f"{address}  (Ctrl-C when you have finished)")
        if browser:
            webbrowser.open(address)
        with contextlib.suppress(KeyboardInterrupt):
            server.serve_forever()
