"""The life of a worker process."""

from __future__ import annotations

import multiprocessing
import os
import threading


def exit_with_parent() -> None:
    """End this process as soon as the one that started it has ended, even by SIGKILL.

    A worker that went on would keep its folder locked against the repeated command. It ends at once
    and without cleaning up, which is safe because every file is written atomically.
    """
    if (parent := multiprocessing.parent_process()) is None:
        return

    def watch() -> None:
        parent.join()
        os._exit(1)

    threading.Thread(target=watch, name="exit with parent", daemon=True).start()
