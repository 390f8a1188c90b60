"""The files in the folder of a ``fit`` that several of its steps share."""

TRIALS_DIR = "trials"  # in a run's folder: every training but the final one
PSEUDO_LABELS_FILE = "learned.csv"  # in a stage's folder; written when it has finished
PROPAGATED_FILE = "propagated.csv"  # in `TRIALS_DIR`, if the labels are too few for a test
