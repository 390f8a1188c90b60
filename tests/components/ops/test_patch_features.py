"""Statistics of patch features against scikit-learn and planted structure."""

import numpy as np
import pytest
import torch

from components.ops.stats.patch_features import foreground_classifier, principal_components


@pytest.mark.slow
def test_principal_components_are_those_of_scikit_learn_half_whitened():
    from sklearn.decomposition import PCA

    rng = np.random.default_rng(0)
    x = rng.normal(size=(200, 6)) @ rng.normal(size=(6, 6)) + 3
    pca = PCA(3).fit(x)
    expected = pca.transform(x) / pca.explained_variance_**0.25
    expected /= expected.var(axis=0, ddof=1).mean() ** 0.5
    weight, bias = principal_components(torch.from_numpy(x), 3)
    np.testing.assert_allclose(abs(x @ weight.numpy().T + bias.numpy()), abs(expected), atol=1e-9)


def test_the_foreground_is_what_borders_lack_even_if_it_is_the_larger_part():
    features = 0.2 * torch.randn(6, 10, 10, 4, generator=torch.Generator().manual_seed(0))
    mask = torch.zeros(6, 10, 10, dtype=torch.bool)
    mask[:, 1:9, 1:8] = True
    mask[0, 4:6, 8:] = True  # one object leaves the image
    features[..., 0] += 2 * mask
    features -= features.mean(dim=(0, 1, 2))
    weight, bias = foreground_classifier(features)
    assert torch.equal(features @ weight + bias > 0, mask)
