"""Reads a large collection page by page, with `limit` and `continue`."""

from collections.abc import Iterator
from urllib.parse import urlencode

from countersign.cli.cluster.kubectl import KubectlClient
from countersign.kube.document import JsonObject, get_string


class PagedList:
    """The pages of one list, which all show the same moment. Iterating raises KubectlError.

    `limit` is the number of objects in a page, and may be changed between pages. `selectors` are
    the query parameters `labelSelector` and `fieldSelector`.
    """

    def __init__(self, cluster: KubectlClient, path: str, limit: int, **selectors: str) -> None:
        self._cluster = cluster
        self._path = path
        self._selectors = selectors
        self.limit = limit
        self.is_complete = False

    def __iter__(self) -> Iterator[JsonObject]:
        continue_token = ""
        while not self.is_complete:
            query = urlencode({"limit": self.limit, **self._selectors, "continue": continue_token})
            page = self._cluster.send_raw_request("get", f"{self._path}?{query}")
            continue_token = get_string(page, "metadata", "continue")
            self.is_complete = not continue_token
            yield page
