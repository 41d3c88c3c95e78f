import pytest

from tests.support.operator import Operator
from tests.support.replicas import Story


@pytest.fixture
def story():
    return Story()


@pytest.fixture
def operator(story):
    return Operator(story.world)
