"""Run one user's project in two releases, each in its own process, and compare the results.

``process.py`` and ``comparison.py`` run in the test. All other files run in those processes, so
they may only use names that every tested release has.
"""
