"""A short run of the random scenarios, as part of the normal tests. `make fuzz` runs them for any
given time.
"""

from hypothesis import HealthCheck, settings

from tests.fuzz.machine import ClusterScenario

TestLife = ClusterScenario.TestCase
TestLife.settings = settings(
    max_examples=20,
    stateful_step_count=30,
    deadline=None,
    suppress_health_check=[HealthCheck.too_slow, HealthCheck.filter_too_much],
)
