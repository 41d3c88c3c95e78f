"""`make dist` runs .github/build-dist with the helm and the Python that the tests use."""

import os
import sys

from tests.controlplane import binaries
from tests.controlplane.paths import ROOT
from tests.controlplane.progress import Progress

helm = binaries.ensure_programs(["helm"], Progress())["helm"]
script = ROOT / ".github/build-dist"
environment = os.environ | {"PATH": f"{helm.parent}:{os.environ['PATH']}", "PYTHON": sys.executable}
os.execve(script, [script], environment)
