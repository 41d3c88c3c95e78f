import pytest

from tests.features.undo.history._recorded import Kept


@pytest.fixture
def kept():
    return Kept()
