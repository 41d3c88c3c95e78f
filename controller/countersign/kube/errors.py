"""The base of our errors. The message of each is one sentence that names the remedy."""


class CountersignError(Exception):
    """The base of all our errors. Its message is a sentence for the person who must act."""


class CannotDecideError(CountersignError):
    """Countersign could not decide.

    The request is then denied with a distinct reason and metric, unless it is a revocation.
    """


class ForbiddenKindError(CannotDecideError):
    """Countersign has no permission to read a kind. Unlike a timeout, this fails on a retry too."""


class UnreadableObjectError(CannotDecideError):
    """Only an object's metadata could be read, and the answer depends on its other fields."""


class UnknownNamespaceError(CannotDecideError):
    """The snapshot lacks a namespace, so it is unknown which environments cover it."""

    def __init__(self, namespace: str) -> None:
        super().__init__(f"The namespace {namespace!r} is not in the webhook's cache yet.")
        self.namespace = namespace


class MalformedObjectError(CountersignError):
    """An object does not match the schema of its kind.

    The message names the object, the field, and what to write instead.
    """
