"""Import ONNX Runtime without its telemetry, which official builds send to Microsoft by default."""

import os
from typing import Any

TELEMETRY_VARIABLE = "ORT_DISABLE_TELEMETRY"


def import_onnxruntime() -> Any:
    """Return the module ``onnxruntime``, with ``ORT_DISABLE_TELEMETRY=1`` unless that is set.

    Only that variable keeps the runtime from storing an identifier of the device and from sending
    a first event; ``disable_telemetry_events`` comes too late for both. The runtime reads it once,
    when it starts, so a program that has imported it before has made its own choice.

    Raises:
        ImportError: it is not installed.
    """
    os.environ.setdefault(TELEMETRY_VARIABLE, "1")
    import onnxruntime

    return onnxruntime
