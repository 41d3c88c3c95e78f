"""The base of our errors. The message of each is one sentence that names the remedy."""


class CountersignError(Exception):
    """The base of all our errors. Its message is a sentence for the person who must act."""


class CannotDecideError(CountersignError):
    """Countersign could not decide. The request is then always denied, with a distinct reason and
    metric.
    """


class MalformedObjectError(CountersignError):
    """An object does not match the schema of its kind. The message names the object, the field, and
    what to write instead.
    """
