"""The pretrained networks that the library takes from the Hugging Face Hub, and their commits."""

WEIGHTS_FILE, CONFIG_FILE = "model.safetensors", "config.json"
# A name without a revision means this commit. The client's cache knows ``main`` only if a download
# has asked for it by that name, and ``main`` may move away from what packages refer to.
COMMITS = {
    "facebook/dinov2-small": "ed25f3a31f01632728cabb09d1542f84ab7b0056",
    "facebook/detr-resnet-50": "1d5f47bd3bdd2c4bbfa585418ffe6da5028b4c0b",
    "facebook/sam2.1-hiera-tiny": "de431c4043854a71d8101e17995dfe596bf101a5",
    "timm/mobilenetv4_conv_small.e2400_r224_in1k": "331fb803779522b685cf942e15f914fb6741c1eb",
    "timm/resnet18.a1_in1k": "491b427b45c94c7fb0e78b5474cc919aff584bbf",
}


def split_revision(name: str) -> tuple[str, str | None]:
    """Return repository and revision of ``OWNER/REPO[@REVISION]``; by default that in `COMMITS`."""
    repo_id, _, revision = name.partition("@")
    return repo_id, revision or COMMITS.get(repo_id)


def download_command(repo_id: str, revision: str | None, filename: str = WEIGHTS_FILE) -> str:
    """Return the command line that puts a file into the Hub client's cache.

    The networks of transformers need both their weights and their config, so it fetches both.
    """
    is_pair = filename == CONFIG_FILE or (filename == WEIGHTS_FILE and repo_id in COMMITS)
    files = f"{CONFIG_FILE} {WEIGHTS_FILE}" if is_pair else filename
    return f"hf download {repo_id} {files}" + (f" --revision {revision}" if revision else "")
