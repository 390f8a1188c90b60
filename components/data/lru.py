"""A least-recently-used cache that can be copied and pickled, unlike ``functools.lru_cache``."""

from collections import OrderedDict
from collections.abc import Callable


def lru_get[T](
    cache: OrderedDict[int, T], key: int, compute: Callable[[int], T], max_size: int
) -> T:
    """Return ``cache[key]``, computed if missing; evict the least recently used item if full."""
    if key not in cache:
        cache[key] = compute(key)
        if len(cache) > max_size:
            cache.popitem(last=False)
    cache.move_to_end(key)
    return cache[key]
