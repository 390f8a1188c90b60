"""The note by which a file's metadata say that a model has drawn its pictures.

It informs and does not protect: a program that converts the file may drop it.
"""

from __future__ import annotations

from PIL.PngImagePlugin import PngInfo

# IPTC's term for pictures that a model has made or changed, which photo services read
SOURCE_TYPE = "http://cv.iptc.org/newscodes/digitalsourcetype/compositeWithTrainedAlgorithmicMedia"
NOTE = f"Synthetic: drawn by a model of keypoint-zoo, and not a recording. {SOURCE_TYPE}"
XMP = (
    '<x:xmpmeta xmlns:x="adobe:ns:meta/">'
    '<rdf:RDF xmlns:rdf="http://www.w3.org/1999/02/22-rdf-syntax-ns#">'
    '<rdf:Description rdf:about="" xmlns:Iptc4xmpExt="http://iptc.org/std/Iptc4xmpExt/2008-02-29/" '
    f'Iptc4xmpExt:DigitalSourceType="{SOURCE_TYPE}"/></rdf:RDF></x:xmpmeta>'
)


def png_metadata() -> PngInfo:
    """Return the note as Pillow's ``pnginfo``."""
    info = PngInfo()
    info.add_text("Comment", NOTE)
    info.add_itxt("XML:com.adobe.xmp", XMP)
    return info
