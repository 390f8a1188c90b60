"""The encodings of TFRecord files and TensorFlow checkpoints."""
