"""imglab's XML: boxes with parts, one box without."""

import cv2
import numpy as np

BOX = "<box top='10' left='10' width='50' height='40'>{}<label>face</label></box>"


def write(root):
    """Write two images with three faces."""
    root.mkdir(parents=True, exist_ok=True)
    images = ""
    for number in range(2):
        cv2.imwrite(str(root / f"{number}.jpg"), np.full((100, 150, 3), 99, np.uint8))
        parts = "".join(
            f"<part name='{j:02d}' x='{20 + 5 * j}' y='{30 + number}'/>" for j in range(3)
        )
        images += f"<image file='{number}.jpg'>{BOX.format(parts)}{BOX.format('')}</image>"
    text = (
        f"<?xml version='1.0' encoding='ISO-8859-1'?><dataset><images>{images}</images></dataset>"
    )
    (root / "faces.xml").write_text(text)
