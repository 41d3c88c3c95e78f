"""Runs `countersign operator`, and starts it again whenever it has lost its Lease.

The operator exits if it cannot renew its Lease for ten seconds, and relies on the kubelet to
restart it. A local cluster has no kubelet. After any other exit the operator stays down, so that
tests notice a crash.

The new operator replaces this process. It keeps the PID and the start time, so the PID file stays
valid.
"""

import logging
import os
import sys

from countersign.__main__ import main

# The upgrade tests also run releases. Up to b96e007e, the exception is `LeaseLost`, in another module.
LEASE_ERROR_NAMES = ("LeaseLostError", "LeaseLost")


class LostLeaseDetector(logging.Handler):
    """Reads the reason from the log, since the exit status is the same as after a crash."""

    has_lost_lease = False

    def emit(self, record: logging.LogRecord) -> None:
        if record.exc_info and type(record.exc_info[1]).__name__ in LEASE_ERROR_NAMES:
            self.has_lost_lease = True


def shorten_owner_scans(seconds: float) -> None:
    """The product has no setting for this, and a test cannot wait ten minutes for each scan."""
    from countersign.operator.protection import observed_owners  # noqa: PLC0415  # only for those tests

    for name in ("_RESCAN_INTERVAL", "_RESCAN_INTERVAL_AFTER_ERROR"):
        assert hasattr(observed_owners, name)
        setattr(observed_owners, name, seconds)
    observed_owners._PAUSE_AFTER_CHANGE = seconds / 5


def run_operator() -> int:
    if seconds := os.environ.get("TEST_OWNER_SCAN_SECONDS"):
        shorten_owner_scans(float(seconds))
    detector = LostLeaseDetector()
    logging.getLogger("countersign").addHandler(detector)
    status = main(["operator"])
    if detector.has_lost_lease:
        os.execv(sys.executable, sys.orig_argv)
    return status


if __name__ == "__main__":
    sys.exit(run_operator())
