import pytest

from tests.history._kept import Kept


@pytest.fixture
def kept():
    return Kept()
