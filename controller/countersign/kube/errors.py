"""The base of our errors. The message of each is one sentence that names the remedy."""


class CountersignError(Exception):
    """Base of all our errors; `str()` is a sentence for the person who must act."""


class UnableError(CountersignError):
    """Countersign could not decide. This is always a refusal, with its own name and metric."""


class WireError(CountersignError):
    """An object is not of its kind's shape: `str()` names the object, the field and what to write
    instead.
    """
