"""Reads the environment variables of a process into one frozen `Settings`.

It reports all faults together.
"""

import logging
import re
import ssl
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from datetime import timedelta
from pathlib import Path
from typing import Final, TypeVar
from urllib.parse import urlsplit

from countersign.api.types import Profile
from countersign.decision.passkeys import Page
from countersign.kube.durations import parse_duration
from countersign.kube.errors import CountersignError

_ACCOUNT: Final = Path("/var/run/secrets/kubernetes.io/serviceaccount")
_LEVELS: Final = ("debug", "info", "warning", "error")
_BY_OTHERS: Final = (
    "With COUNTERSIGN_OWN_CERTIFICATE=false, others fill the Secret countersign-webhook-tls."
)
_WITHOUT_EFFECT: Final = {
    "CERTIFICATE_CA": _BY_OTHERS,
    "CERTIFICATE_SECRET": _BY_OTHERS,
    "CERTIFICATE_SOURCE": _BY_OTHERS,
    "NOTE_EVERY": "Change requests show where the decision log stood.",
}
"""Variables of earlier versions, and what does their work today."""

_log: Final = logging.getLogger(__name__)

T = TypeVar("T")


class SettingsError(CountersignError):
    """One line for each fault in the environment."""


@dataclass(frozen=True, slots=True)
class Settings:
    """The environment variables COUNTERSIGN_*. `read` has their defaults."""

    api_server: str
    api_ca_file: Path
    token_file: Path
    namespace: str
    """Countersign's own."""
    cluster_name: str
    """Empty: the cluster is named after the UID of its namespace kube-system."""
    listen_host: str
    listen_port: int
    webhook_url: str
    """Empty: the API server calls the Service."""
    request_ttl: timedelta
    """How long people can sign a change request."""
    cool_off: timedelta
    """How long the same change is refused after a rejection."""
    keep_ended: timedelta
    """How long ended change requests stay."""
    max_open_requests: int
    """For one requester."""
    client_authorities: str
    """Who signs the API server's client certificate (PEM). Needs `client_names`."""
    client_names: tuple[str, ...]
    """The common names that this certificate may have."""
    own_certificate: bool
    """Whether the operator fills the Secret of the webhook's certificate."""
    certificate_every: timedelta
    """How often the webhook reads that Secret."""
    stale_after: timedelta
    """How long a watch may be silent before its cache counts as too old."""
    drain: timedelta
    """How long a server still answers after SIGTERM."""
    namespace_owners: tuple[str, ...]
    """The kinds that may own namespaces, as `group/Kind`."""
    profile: Profile
    authorizer: bool
    """Whether the API server may ask us about accesses."""
    authorizer_folder: str
    """Where the API server finds the authorizer's files, on its own host."""
    policy_jail: bool
    split_webhooks: bool
    lockdown_after_tampering: bool
    glass_ahead: timedelta
    """How long in advance people must announce that they break the glass."""
    history: bool
    history_secrets: bool
    history_mib: int
    notifications: Path
    """The folder of people's addresses, with one file for each name."""
    replica: str
    log_level: str
    page_host: str
    """Empty without a page."""
    page_keys_last: timedelta
    """The longest time for which people register a passkey."""
    page_local: tuple[str, int]
    """Where the page listens for `kubectl port-forward`: the pod's loopback address."""

    @property
    def page(self) -> Page | None:
        """The page on which people sign with passkeys."""
        if not self.page_host:
            return None
        return Page(
            self.page_host,
            f"system:serviceaccount:{self.namespace}:countersign-page",
            self.page_keys_last,
        )

    @property
    def webhook_host(self) -> str:
        """The host name of the webhook, which its certificate must be valid for."""
        return urlsplit(self.webhook_url).hostname or f"countersign-webhook.{self.namespace}.svc"


def read(environment: Mapping[str, str], *, listen: str) -> Settings:
    """Read `COUNTERSIGN_*`; `listen` is the default HOST:PORT. Raises SettingsError that names
    every fault.
    """
    faults: list[str] = []

    def value(name: str, default: str | None, parse: Callable[[str], T]) -> T | None:
        text = environment.get(f"COUNTERSIGN_{name}") or default
        if text is None:
            faults.append(f"COUNTERSIGN_{name} is not set.")
            return None
        try:
            return parse(text)
        except ValueError as error:
            faults.append(f"COUNTERSIGN_{name}={text!r}: {error}.")
            return None

    for name, instead in _WITHOUT_EFFECT.items():
        if environment.get(f"COUNTERSIGN_{name}"):
            _log.warning("COUNTERSIGN_%s has no effect. %s", name, instead)
    in_cluster = _in_cluster(environment)
    listening = value("LISTEN", listen, _listen) or ("", 0)
    if listening[0] == "*":
        listening = (_all_addresses(environment), listening[1])
    parts = {
        "api_server": value("API_SERVER", in_cluster, _https),
        "api_ca_file": value("API_CA_FILE", str(_ACCOUNT / "ca.crt"), Path),
        "token_file": value("TOKEN_FILE", str(_ACCOUNT / "token"), Path),
        "namespace": value("NAMESPACE", "countersign", _dns_label),
        "cluster_name": value("CLUSTER_NAME", "", _cluster_name),
        "webhook_url": value("WEBHOOK_URL", "", lambda text: _https(text) if text else ""),
        "request_ttl": value("REQUEST_TTL", "24h", _positive),
        "cool_off": value("COOL_OFF", "1h", parse_duration),
        "keep_ended": value("KEEP_ENDED", "7d", parse_duration),
        "max_open_requests": value("MAX_OPEN_REQUESTS", "100", _count),
        "client_authorities": value("CLIENT_CA", "", _authorities),
        "client_names": value("CLIENT_NAMES", "", _names),
        "own_certificate": value("OWN_CERTIFICATE", "true", _switch),
        "certificate_every": value("CERTIFICATE_EVERY", "10s", _positive),
        "stale_after": value("STALE_AFTER", "60s", _positive),
        "drain": value("DRAIN", "10s", parse_duration),
        "namespace_owners": value("NAMESPACE_OWNERS", "", _owners),
        "profile": value("PROFILE", Profile.STANDARD, _profile),
        "authorizer": value("AUTHORIZER", "false", _switch),
        "authorizer_folder": value("AUTHORIZER_FOLDER", "/etc/kubernetes/countersign", _folder),
        "policy_jail": value("POLICY_JAIL", "false", _switch),
        "split_webhooks": value("SPLIT_WEBHOOKS", "false", _switch),
        "lockdown_after_tampering": value("LOCKDOWN_AFTER_TAMPERING", "false", _switch),
        "glass_ahead": value("GLASS_AHEAD", "5m", _positive),
        "history": value("HISTORY", "true", _switch),
        "history_secrets": value("HISTORY_SECRETS", "true", _switch),
        "history_mib": value("HISTORY_MIB", "128", _count),
        "notifications": value("NOTIFICATIONS", "/etc/countersign/notifications", Path),
        "replica": value("REPLICA", environment.get("HOSTNAME") or "local", str),
        "log_level": value("LOG_LEVEL", "info", _level),
        "page_host": value("PAGE_HOST", "", _host),
        "page_local": value("PAGE_LOCAL", "127.0.0.1:8081", _listen),
        "page_keys_last": value("PAGE_KEYS_LAST", "90d", _positive),
    }
    if bool(parts["client_authorities"]) != bool(parts["client_names"]):
        faults.append(
            "COUNTERSIGN_CLIENT_CA and COUNTERSIGN_CLIENT_NAMES go together: an authority signs for others than the API server, too."
        )
    if faults:
        raise SettingsError("\n".join(["Invalid environment variables:", *faults]))
    return Settings(**parts, listen_host=listening[0], listen_port=listening[1])  # type: ignore[arg-type]  # no None is left: faults is empty


def api_of(environment: Mapping[str, str]) -> tuple[str, Path, Path] | None:
    """The API server, its CA and the token, where they are configured or it is a pod's environment.

    Raises SettingsError.
    """
    server = environment.get("COUNTERSIGN_API_SERVER") or _in_cluster(environment)
    if server is None:
        return None
    try:
        server = _https(server)
    except ValueError as error:
        raise SettingsError(f"COUNTERSIGN_API_SERVER={server!r}: {error}.") from error
    ca_file = environment.get("COUNTERSIGN_API_CA_FILE") or str(_ACCOUNT / "ca.crt")
    return (
        server,
        Path(ca_file),
        Path(environment.get("COUNTERSIGN_TOKEN_FILE") or str(_ACCOUNT / "token")),
    )


def _in_cluster(environment: Mapping[str, str]) -> str | None:
    host, port = (
        environment.get("KUBERNETES_SERVICE_HOST"),
        environment.get("KUBERNETES_SERVICE_PORT", "443"),
    )
    if not host:
        return None
    return f"https://[{host}]:{port}" if ":" in host else f"https://{host}:{port}"


def _https(text: str) -> str:
    parts = urlsplit(text)
    if parts.scheme != "https" or not parts.hostname or parts.username:
        raise ValueError("give an https:// URL without user information")
    return text.rstrip("/")


def _all_addresses(environment: Mapping[str, str]) -> str:
    """An address of the pod's own IP family."""
    return "::" if ":" in environment.get("COUNTERSIGN_POD_IP", "") else "0.0.0.0"  # noqa: S104  # a pod is reached at its own address


def _listen(text: str) -> tuple[str, int]:
    host, _, port = text.rpartition(":")
    if not host or not port.isdigit() or not 0 < int(port) < 65536:  # noqa: PLR2004  # the range of TCP ports
        raise ValueError("give HOST:PORT, such as 0.0.0.0:8443, or *:8443")
    return host.strip("[]"), int(port)


def _dns_label(text: str) -> str:
    if not re.fullmatch(r"[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?", text):
        raise ValueError("give the name of a namespace")
    return text


def _host(text: str) -> str:
    """Not `localhost`: any local program could serve a page there, and ask for signatures."""
    if text and not re.fullmatch(
        r"(?=.{4,253}$)[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*\.[a-z][-a-z0-9]*[a-z0-9]",
        text,
    ):
        raise ValueError(
            "give the host name of the page without https:// and port, such as countersign.example.com"
        )
    return text


def _cluster_name(text: str) -> str:
    if text and not re.fullmatch(r"[A-Za-z0-9][-A-Za-z0-9._]{0,62}", text):
        raise ValueError("give letters, digits, '-', '.' and '_', 63 at the most")
    return text


def _owners(text: str) -> tuple[str, ...]:
    owners = tuple(part.strip() for part in text.split(",") if part.strip())
    if not all(re.fullmatch(r"[a-z0-9][-a-z0-9.]*/[A-Z][A-Za-z0-9]*", owner) for owner in owners):
        raise ValueError(
            "give GROUP/KIND, such as capsule.clastix.io/Tenant, with commas between several"
        )
    return owners


def _profile(text: str) -> Profile:
    if text not in tuple(Profile):
        raise ValueError(f"give {' or '.join(Profile)}")
    return Profile(text)


def _switch(text: str) -> bool:
    if text not in {"true", "false"}:
        raise ValueError("give true or false")
    return text == "true"


def _folder(text: str) -> str:
    if not re.fullmatch(r"(/[-A-Za-z0-9._]+)+", text):
        raise ValueError("give the absolute path of a folder, such as /etc/kubernetes/countersign")
    return text


def _positive(text: str) -> timedelta:
    duration = parse_duration(text)
    if not duration:
        raise ValueError("give a duration longer than nothing")
    return duration


def _authorities(text: str) -> str:
    if text:
        try:
            ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER).load_verify_locations(cadata=text)
        except (ssl.SSLError, ValueError) as error:
            raise ValueError("give certificates in PEM") from error
    return text


def _names(text: str) -> tuple[str, ...]:
    return tuple(part.strip() for part in text.split(",") if part.strip())


def _count(text: str) -> int:
    if not re.fullmatch(r"[0-9]{1,5}", text) or int(text) == 0:
        raise ValueError("give a number from 1 to 99999")
    return int(text)


def _level(text: str) -> str:
    if text.lower() not in _LEVELS:
        raise ValueError(f"give one of {', '.join(_LEVELS)}")
    return text.lower()
