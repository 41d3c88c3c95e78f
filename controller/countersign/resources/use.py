"""Whether the target of a deletion is in use, as the status of its change request says."""

from enum import StrEnum


class Use(StrEnum):
    """The gravest comes first."""

    MOUNTED = "Mounted"
    SERVING = "Serving"
    RUNNING = "Running"
    UNKNOWN = "Unknown"
    UNUSED = "Unused"
