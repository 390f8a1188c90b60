"""The labels that a person has given to a prepared set, as files beside it."""
