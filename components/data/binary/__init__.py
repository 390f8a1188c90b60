"""The binary array files in which datasets are distributed: MATLAB, CDF, TFRecord."""
