"""A plugin of keypoint-zoo: an encoder with its config, and parts for ``fit`` with a recipe."""
