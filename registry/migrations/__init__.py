"""All that the library knows of earlier releases: their stored files, turned into today's form.

A migration is called where a file is read, and works in memory. Reading never rewrites a file, and
nothing here serves a program or a config file that was written for an earlier release.

- ``configs``: resolved configs and architectures, with the former defaults of ``defaults``.
- ``thresholds``: those of prediction, in a config, a package or a folder of ``fit``.
- ``runs`` and ``training_state``: the record, the framing and the optimizer of a checkpoint.
- ``sets`` and ``folders``: prepared sets, and the folders of ``fit``, ``compare`` and others.
- ``results``: what was recorded beside a result of ``predict``.
- ``former_configs``: the shipped configs that stored packages name.
"""
