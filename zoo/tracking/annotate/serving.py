"""What the server sides of the pages have in common."""

import threading
from abc import ABC, abstractmethod
from pathlib import Path
from typing import Any

import cv2
from numpy.typing import NDArray

PAGE = Path(__file__).with_name("page.html")  # for prepared sets and for results


class SerialSession(ABC):
    """Answers one request at a time, until it is closed."""

    def __init__(self) -> None:
        self._lock, self._is_closed = threading.Lock(), False

    def close(self) -> None:
        """Wait for a change that is being saved, and accept no further one."""
        with self._lock:
            self._is_closed = True

    def handle_request(self, path: str, body: Any) -> Any:
        """Answer the page; see `zoo.cli.web_server.create_server`."""
        with self._lock:
            if self._is_closed:
                raise ValueError("annotate has ended. Run it again.")
            return self._answer(path, body)

    @abstractmethod
    def _answer(self, path: str, body: Any) -> Any: ...


def encode_jpeg(image: NDArray[Any]) -> bytes:
    """Return the JPEG file of a uint8 RGB image (H, W, 3)."""
    return cv2.imencode(".jpg", image[..., ::-1], [cv2.IMWRITE_JPEG_QUALITY, 92])[1].tobytes()
