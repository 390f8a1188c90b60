"""The joints of a person, and fitting a skeleton to them."""
