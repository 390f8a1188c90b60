"""The pretrained detectors and segmenters that subject finders use."""
