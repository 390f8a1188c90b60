"""The part of ``fit`` that learns where the instances are in whole frames."""
