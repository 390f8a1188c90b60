import pytest

from tests.support.browser import launched


@pytest.fixture(scope="module")
def browser():
    with launched() as window:
        window.new_page()  # or the window would close with each test's tab, and open again
        yield window
