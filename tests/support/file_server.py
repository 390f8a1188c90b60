"""A server on the loopback that stands in for the hosts of official checkpoints."""

from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread


class Handler(BaseHTTPRequestHandler):
    """Answers from ``server.files``: path -> content, or content and the length to state.

    A number is the status of an error, a text the Retry-After of a status 503, and a list has the
    answers to successive requests.
    """

    def do_GET(self):
        self.server.requests.append(self.path)
        if not self.path.startswith("/storage/"):  # as the releases of GitHub do
            self.send_response(302)
            self.send_header("Location", f"/storage{self.path}")
            self.end_headers()
            return
        answer = self.server.files.get(self.path.removeprefix("/storage/").partition("?")[0])
        if isinstance(answer, list):
            answer = answer.pop(0)
        if isinstance(answer, str):
            self.send_response(503)
            self.send_header("Retry-After", answer)
            self.end_headers()
            return
        if answer is None or isinstance(answer, int):
            self.send_error(answer or 404)
            return
        content, length = answer if isinstance(answer, tuple) else (answer, len(answer))
        start = (
            int(self.headers.get("Range", "0").removeprefix("bytes=").rstrip("-"))
            * self.server.has_ranges
        )
        if start and start >= length:
            self.send_error(416)
            return
        self.server.starts.append(start)
        self.send_response(206 if start else 200)
        self.send_header("ETag", self.server.etag)
        if start:
            self.send_header("Content-Range", f"bytes {start}-{length - 1}/{length}")
        if length is not None:
            self.send_header("Content-Length", str(length - start))
        self.end_headers()
        with suppress(ConnectionError):
            self.wfile.write(content[start:])

    def log_message(self, *_):
        pass


@contextmanager
def serve_files():
    """Yield a server with ``url``, ``files`` and the paths of its ``requests``."""
    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.url = f"http://127.0.0.1:{server.server_port}"
        server.files = {}
        server.requests = []
        server.starts = []  # the first byte of each answer
        server.has_ranges = True
        server.etag = '"1"'
        Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()
