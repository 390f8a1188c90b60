"""The card of a package, ``README.md``, generated from config and evaluation except for one part.

What a person wrote between the two marker lines is copied from the old card to the new one. Names
and texts may come from anywhere, so each is quoted (front matter) or escaped (text).
"""
