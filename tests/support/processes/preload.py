"""What the server of ``processes`` imports before it forks: libraries, and nothing of ours."""

import gc
import sys
from importlib import import_module

import tests.support.bytecode  # noqa: F401  before the libraries, whose bytecode it caches

# None may import huggingface_hub, as timm and transformers do. It reads HF_ENDPOINT and HF_HOME
# only once, so that a fork would talk to the real Hub instead of the test's own.
LIBRARIES = ["torch", "torch._dynamo", "torch.distributed.run", "torchvision", "mmengine.runner"]
LIBRARIES += ["cv2", "scipy.optimize", "scipy.stats", "tifffile", "torchvision.transforms.v2"]
LIBRARIES += ["torch.utils.tensorboard", "filelock", "psutil", "tqdm", "safetensors.torch"]
LIBRARIES += ["matplotlib.figure", "matplotlib.backends.backend_agg"]  # for a run with hooks

gc.disable()
sys.modules["triton"] = None  # at exit, it would report its frozen objects as leaked
sys.modules["transformers"] = None  # a test dependency, which mmengine would spend a second on
for name in LIBRARIES:
    import_module(name)
del sys.modules["triton"]
gc.freeze()  # or each fork's collections, those at exit too, would copy every page of the server
gc.enable()
