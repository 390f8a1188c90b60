# The hooks use the tools of `pip install -e '.[dev]'`, so they agree with .ci/run.
repos:
  - repo: local
    hooks:
      - id: ruff-check
        name: ruff check
        entry: ruff check --fix --force-exclude
        language: system
        types: [python]
      - id: ruff-format
        name: ruff format
        entry: ruff format --force-exclude
        language: system
        types: [python]
      - id: mypy
        name: mypy
        entry: mypy
        language: system
        types: [python]
        pass_filenames: false
      - id: codespell
        name: codespell
        entry: codespell
        language: system
        types: [text]
      - id: check-added-large-files
        name: no new file above 1.5 MB (weights belong on the Hub)
        entry: check-added-large-files --maxkb=1500
        language: system
