site_name: keypoint-zoo
site_description: Keypoints from unlabelled and barely labelled video
strict: true

theme:
  name: material
  font: false  # the site needs no network
  features: [navigation.sections, navigation.footer, content.code.copy]
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
    - media: "(prefers-color-scheme: dark)"
      scheme: slate

extra_css: [style.css]

validation:
  omitted_files: warn
  unrecognized_links: warn
  anchors: warn

markdown_extensions:
  - md_in_html
  - pymdownx.highlight
  - pymdownx.superfences
  - toc: {permalink: true, toc_depth: 3}

plugins:
  - search
  - mkdocstrings:
      handlers:
        python:
          paths: [.]
          options:
            show_root_heading: true
            show_source: false
            show_overloads: false
            extensions: [tools/docs/griffe_extension.py]
            separate_signature: true
            show_signature_annotations: true
            members_order: source
            filters: ["!^_"]
            # docstrings describe related arguments on one line: "lr, betas: of Adam"
            docstring_options: {warnings: false}

nav:
  - Home: index.md
  - Installation: getting-started.md
  - Upgrading: upgrading.md
  - Methods and zoo:
      - "Tutorial: compare the papers": tutorials/compare-the-papers.md
      - "Tutorial: build a method": tutorials/build-a-method.md
      - Train a published method: guides/training.md
      - Move to a new subject: guides/new-subject.md
      - Datasets and labels: guides/data.md
      - Evaluation: guides/evaluation.md
      - Components and plugins: guides/components.md
      - Your own training loop: guides/own-loop.md
      - Coming from mmpose: guides/mmpose.md
      - GPUs and clusters: guides/distributed.md
      - Models and the Hub: guides/publishing.md
  - Tracking:
      - "Tutorial: track your animal": tutorials/track-your-animal.md
      - From Python: guides/python.md
      - People and rodents: guides/people-and-rodents.md
      - Keypoints from a few labels: guides/keypoints-from-labels.md
      - Landmarks without labels: guides/own-video.md
      - Prediction: guides/predict.md
      - Arenas and zones: guides/arenas.md
  - Drawing:
      - "Tutorial: discover and animate": tutorials/discover-and-animate.md
      - Faces and cats: guides/heads.md
      - Animation: guides/animation.md
  - Troubleshooting: guides/troubleshooting.md
  - Results:
      - Bundled models: results/models.md
      - The papers' methods: results/papers.md
      - Keypoints from labels: results/few-labels.md
      - Landmarks without labels: results/accuracy.md
      - People and rodents: results/people-and-rodents.md
      - Faces and cats: results/heads.md
      - Animation: results/animation.md
      - Speed and memory: results/speed.md
  - Reference:
      - Commands: reference/cli.md
      - How fit works: reference/fit.md
      - How predict works: reference/predict.md
      - Reliability: reference/reliability.md
      - Python API: reference/api.md
      - Components: reference/components.md
      - Which parts fit: reference/swaps.md
      - Writing components: reference/roles.md
      - Configs: reference/configs.md
      - Config options: reference/config-options.md
      - Recordings and label files: reference/inputs.md
      - File formats: reference/file-formats.md
      - Limits: reference/limits.md
      - Papers: reference/papers.md
      - Configs, tables and equations: reference/paper-index.md
      - Glossary: reference/glossary.md
  - For maintainers:
      - How the commands run: internals.md
