"""What a camera does to a generated scene: exposure, colour, blur, noise and compression."""

from typing import NamedTuple

import cv2
import numpy as np

from components.data.synthetic.noise import Rng, log_uniform, random_tint
from registry.type_aliases import Array

MIN_BODY_PX = 18  # the lowest resolution at which an animal is recorded


class Camera(NamedTuple):
    """The settings of a camera, which stay the same during a clip."""

    colours: Array  # (3, 4): from the scene's RGB, without its fourth channel, to the image's
    black: float  # the level of black, raised by stray light
    gamma: float
    blur: float  # in pixels
    resolution: float  # of the sensor, relative to the image, which is enlarged from it
    noise: float  # its deviation
    quality: int  # of JPEG; 0 for no compression


def random_camera(rng: Rng, unit: float, *, enlarges: bool) -> Camera:
    """Return a colour, grey or infrared camera for animals that are `unit` pixels long.

    If it `enlarges`, the image may have been enlarged from fewer pixels, as a crop often is.
    """
    colours, kind = np.diag(random_tint(rng, 0.04)), rng.random()
    if kind < 0.55:  # skin is bright in infrared light, as it is in red
        colours[:] = (0.3, 0.59, 0.11) if kind < 0.3 else (0.9, 0.1, 0)
    elif kind < 0.57:  # a room with red light
        colours *= np.array([1, *rng.uniform(0.2, 0.5, 2)])[:, None]
    gain = log_uniform(rng, 0.6, 1.8) if rng.random() < 0.35 else rng.uniform(0.9, 1.1)
    sensor_px = log_uniform(rng, MIN_BODY_PX, 80) if enlarges and rng.random() < 0.4 else unit
    return Camera(
        colours=np.column_stack((gain * colours, np.zeros(3))),
        black=rng.uniform(0, 0.35) ** 2,
        gamma=log_uniform(rng, 0.75, 1.35),
        blur=log_uniform(rng, 0.3, 0.7 + min(unit, 100) / 100),
        resolution=min(sensor_px / unit, 1),
        noise=log_uniform(rng, 0.002, 0.03),
        quality=int(rng.integers(25, 90)) if enlarges and rng.random() < 0.4 else 0,
    )


def record(camera: Camera, scene: Array, rng: Rng) -> Array:
    """Return the image (H, W, 3) uint8 RGB of a scene (H, W, 4) float32."""
    size = scene.shape[1::-1]
    image = cv2.GaussianBlur(cv2.transform(scene, camera.colours), (0, 0), camera.blur)
    if camera.resolution < 1:
        sensor = [max(round(side * camera.resolution), 8) for side in size]
        image = cv2.resize(image, sensor, interpolation=cv2.INTER_AREA)
    image += cv2.merge([camera.noise * rng.standard_normal(image.shape[:2], np.float32)] * 3)
    levels = camera.black + (1 - camera.black) * (np.arange(256) / 255) ** camera.gamma
    image = cv2.convertScaleAbs(np.maximum(image, 0), alpha=255)
    image = cv2.LUT(image, np.rint(255 * levels).astype(np.uint8))
    if camera.quality:
        encoded = cv2.imencode(".jpg", image, [cv2.IMWRITE_JPEG_QUALITY, camera.quality])[1]
        image = np.asarray(cv2.imdecode(encoded, cv2.IMREAD_COLOR))
    return cv2.resize(image, size) if camera.resolution < 1 else image
