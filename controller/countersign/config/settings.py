"""Parses the environment variables of a process into one frozen `Settings`.

All invalid values are reported together.
"""

import logging
import re
import ssl
from collections.abc import Mapping
from datetime import timedelta
from pathlib import Path
from typing import Annotated, Final, Literal, override
from urllib.parse import urlsplit

from pydantic import (
    BaseModel,
    ConfigDict,
    Field,
    PlainValidator,
    TypeAdapter,
    ValidationError,
    ValidationInfo,
    field_validator,
)
from pydantic_core import ErrorDetails, PydanticCustomError
from pydantic_settings import (
    BaseSettings,
    EnvSettingsSource,
    PydanticBaseSettingsSource,
    SettingsConfigDict,
)

from countersign.api.built_in_groups import BUILT_IN_GROUPS
from countersign.api.deletion_triggers import DeletionTrigger, Member
from countersign.api.types import GroupResource, Profile
from countersign.decision.passkeys import WebUiConfig
from countersign.kube.durations import parse_duration
from countersign.kube.errors import CountersignError

_SERVICE_ACCOUNT_DIR: Final = Path("/var/run/secrets/kubernetes.io/serviceaccount")
_LOG_LEVELS: Final = ("debug", "info", "warning", "error")

_log: Final = logging.getLogger(__name__)


class SettingsError(CountersignError):
    """Environment variables are missing or invalid. The message has one line for each problem."""


def _get_in_cluster_api_url(environment: Mapping[str, str]) -> str | None:
    host, port = (
        environment.get("KUBERNETES_SERVICE_HOST"),
        environment.get("KUBERNETES_SERVICE_PORT", "443"),
    )
    if not host:
        return None
    return f"https://[{host}]:{port}" if ":" in host else f"https://{host}:{port}"


def _parse_https_url(text: str) -> str:
    parts = urlsplit(text)
    if parts.scheme != "https" or not parts.hostname or parts.username:
        raise ValueError("give an https:// URL without user information")
    return text.rstrip("/")


def _parse_listen_address(text: str) -> tuple[str, int]:
    host, _, port = text.rpartition(":")
    if not host or not port.isdigit() or not 0 < int(port) < 65536:  # noqa: PLR2004  # valid TCP ports are 1 to 65535
        raise ValueError("give HOST:PORT, such as 0.0.0.0:8443, or *:8443")
    return host.strip("[]"), int(port)


def _parse_namespace_name(text: str) -> str:
    if not re.fullmatch(r"[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?", text):
        raise ValueError("give the name of a namespace")
    return text


def _parse_web_ui_host(text: str) -> str:
    """Validate the web UI's host name.

    The name `localhost` is invalid, because any local program could serve a site there and request
    passkey signatures.
    """
    # Matches a DNS name with at least one dot, but no IP address: its last part starts with a-z.
    if text and not re.fullmatch(
        r"(?=.{4,253}$)[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*\.[a-z][-a-z0-9]*[a-z0-9]",
        text,
    ):
        raise ValueError(
            "give the host name of the page without https:// and port, such as countersign.example.com"
        )
    return text


def _parse_cluster_name(text: str) -> str:
    if text and not re.fullmatch(r"[A-Za-z0-9][-A-Za-z0-9._]{0,62}", text):
        raise ValueError("give letters, digits, '-', '.' and '_', 63 at the most")
    return text


def _parse_namespace_owner_kinds(text: str) -> tuple[str, ...]:
    owners = tuple(part.strip() for part in text.split(",") if part.strip())
    if not all(re.fullmatch(r"[a-z0-9][-a-z0-9.]*/[A-Z][A-Za-z0-9]*", owner) for owner in owners):
        raise ValueError(
            "give GROUP/KIND, such as capsule.clastix.io/Tenant, with commas between several"
        )
    return owners


def _parse_custom_kinds(text: str) -> tuple[GroupResource, ...]:
    kinds = []
    for name in filter(None, map(str.strip, text.split(","))):
        resource, _, group = name.partition(".")
        if group in BUILT_IN_GROUPS or not re.fullmatch(r"[-a-z0-9]+(\.[-a-z0-9]+){2,}", name):
            raise ValueError(
                "give names of CRDs, such as kafkas.kafka.strimzi.io, with commas between several"
            )
        kinds.append(GroupResource(group, resource))
    return tuple(kinds)


class _TriggerRow(BaseModel):
    """An item of the Helm value `deletionTriggers`."""

    model_config = ConfigDict(extra="forbid")

    tool: str = Field(pattern=r"^[ -~]{1,40}$")
    label: str = ""
    annotation: str = ""
    deletes: tuple[str, ...] = ()
    spares: tuple[str, ...] = ()


def _parse_deletion_triggers(text: str) -> tuple[DeletionTrigger, ...]:
    remedy = "give a JSON list of rows, each with `tool`, either `label` or `annotation`, and `deletes` or `spares`"
    try:
        rows = TypeAdapter(list[_TriggerRow]).validate_json(text)
    except ValidationError as error:
        raise ValueError(remedy) from error
    triggers = []
    for row in rows:
        if bool(row.label) == bool(row.annotation) or not (row.deletes or row.spares):
            raise ValueError(remedy)
        member: Member = "labels" if row.label else "annotations"
        key = row.label or row.annotation
        triggers.append(DeletionTrigger(row.tool, member, key, row.deletes, row.spares))
    return tuple(triggers)


def _parse_profile(text: str) -> Profile:
    if text not in tuple(Profile):
        raise ValueError(f"give {' or '.join(Profile)}")
    return Profile(text)


def _parse_bool(text: str) -> bool:
    if text not in {"true", "false"}:
        raise ValueError("give true or false")
    return text == "true"


def _parse_absolute_path(text: str) -> str:
    if not re.fullmatch(r"(/[-A-Za-z0-9._]+)+", text):
        raise ValueError("give the absolute path of a folder, such as /etc/kubernetes/countersign")
    return text


def _parse_positive_duration(text: str) -> timedelta:
    duration = parse_duration(text)
    if not duration:
        raise ValueError("give a duration longer than nothing")
    return duration


def _parse_ca_certificates(text: str) -> str:
    if text:
        try:
            ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER).load_verify_locations(cadata=text)
        except (
            ssl.SSLError,
            ValueError,
            TypeError,
        ) as error:  # TypeError means that the PEM text is not ASCII
            raise ValueError("give certificates in PEM") from error
    return text


def _parse_comma_separated(text: str) -> tuple[str, ...]:
    return tuple(part.strip() for part in text.split(",") if part.strip())


def _parse_positive_int(text: str) -> int:
    if not re.fullmatch(r"[0-9]{1,5}", text) or int(text) == 0:
        raise ValueError("give a number from 1 to 99999")
    return int(text)


def _parse_log_level(text: str) -> str:
    if text.lower() not in _LOG_LEVELS:
        raise ValueError(f"give one of {', '.join(_LOG_LEVELS)}")
    return text.lower()


_Duration = Annotated[timedelta, PlainValidator(parse_duration)]
_PositiveDuration = Annotated[timedelta, PlainValidator(_parse_positive_duration)]
_Count = Annotated[int, PlainValidator(_parse_positive_int)]
_Switch = Annotated[bool, PlainValidator(_parse_bool)]
_Address = Annotated[tuple[str, int], PlainValidator(_parse_listen_address)]
_HttpsUrl = Annotated[str, PlainValidator(_parse_https_url)]


class Settings(BaseSettings):
    """The settings of a process, which `load_settings` creates.

    Each field is read from the environment variable COUNTERSIGN_<FIELD>, unless it names another in
    `validation_alias`.
    """

    model_config = SettingsConfigDict(
        alias_generator=lambda field: f"COUNTERSIGN_{field.upper()}",
        case_sensitive=True,
        enable_decoding=False,  # lists in environment variables are comma-separated, not JSON
        frozen=True,
        validate_default=False,
    )

    listen: _Address
    """The host `*` stands for all addresses of the pod's IP family."""
    pod_ip: str = ""
    api_server: _HttpsUrl
    api_ca_file: Path = _SERVICE_ACCOUNT_DIR / "ca.crt"
    token_file: Path = _SERVICE_ACCOUNT_DIR / "token"
    namespace: Annotated[str, PlainValidator(_parse_namespace_name)] = "countersign"
    """The namespace that Countersign is installed in."""
    cluster_name: Annotated[str, PlainValidator(_parse_cluster_name)] = ""
    """If empty, the cluster is named after the UID of its namespace kube-system."""
    webhook_url: _HttpsUrl = ""
    """If empty, the API server calls the webhook's Service."""
    request_ttl: _PositiveDuration = timedelta(hours=24)
    """How long reviewers can approve a change request."""
    cool_off: _Duration = timedelta(hours=1)
    """How long the same change is denied after a rejection."""
    keep_ended: _Duration = timedelta(days=7)
    """How long an ended change request stays before the operator deletes it."""
    max_open_requests: _Count = 100
    """The limit of pending change requests for each requester."""
    client_authorities: Annotated[str, PlainValidator(_parse_ca_certificates)] = Field(
        default="", validation_alias="COUNTERSIGN_CLIENT_CA"
    )
    """The CAs that sign the API server's client certificate, in PEM. Requires `client_names`."""
    client_names: Annotated[tuple[str, ...], PlainValidator(_parse_comma_separated)] = Field(
        default="", validate_default=True
    )
    """The common names that the API server's client certificate may have."""
    own_certificate: _Switch = True
    """Whether the operator issues the webhook's certificate."""
    certificate_every: _PositiveDuration = timedelta(seconds=10)
    """How often the webhook reloads its certificate from the Secret."""
    stale_after: _PositiveDuration = timedelta(seconds=60)
    """How long a watch may be silent before its cache counts as stale."""
    drain: _Duration = timedelta(seconds=10)
    """How long a server keeps answering requests after SIGTERM."""
    namespace_owners: Annotated[tuple[str, ...], PlainValidator(_parse_namespace_owner_kinds)] = ()
    """The kinds that may own namespaces, as `group/Kind`."""
    deletion_triggers: Annotated[
        tuple[DeletionTrigger, ...], PlainValidator(_parse_deletion_triggers)
    ] = ()
    """Further labels and annotations that make a tool delete or spare an object, as JSON."""
    unlabelled_kinds: Annotated[tuple[GroupResource, ...], PlainValidator(_parse_custom_kinds)] = ()
    """The custom kinds that get none of our labels and annotations, as names of CRDs."""
    exempt_finalizers: Annotated[tuple[str, ...], PlainValidator(_parse_comma_separated)] = ()
    """Further finalizers that do not protect a custom resource. `*` stands for all."""
    profile: Annotated[Profile, PlainValidator(_parse_profile)] = Profile.STANDARD
    authorizer: _Switch = False
    """Whether the webhook answers the API server's SubjectAccessReviews."""
    authorizer_folder: Annotated[str, PlainValidator(_parse_absolute_path)] = (
        "/etc/kubernetes/countersign"
    )
    """The directory on the API server's host that contains the authorization webhook's files."""
    policy_jail: _Switch = False
    split_webhooks: _Switch = False
    lockdown_after_tampering: _Switch = False
    glass_ahead: _PositiveDuration = timedelta(minutes=5)
    """How long in advance a break-glass must be announced."""
    history: _Switch = True
    history_secrets: _Switch = True
    history_failure_policy: Literal["Ignore", "Fail"] = "Ignore"
    history_mib: _Count = 128
    history_max_entries: _Count = 20_000
    stored_log: _Switch = True
    """Whether the cluster stores the decision log."""
    stored_log_mib: _Count = 16
    notifications: Path = Path("/etc/countersign/notifications")
    """The folder with the recipients' notification URLs, one file for each recipient."""
    min_announced_age: _Duration = timedelta(days=1)
    """Nobody is notified of the deletion of a younger object. Only tests change it."""
    replica: str = "local"
    log_level: Annotated[str, PlainValidator(_parse_log_level)] = "info"
    page_host: Annotated[str, PlainValidator(_parse_web_ui_host)] = ""
    """The host name of the web UI; empty if the web UI is off."""
    page_local: _Address = ("127.0.0.1", 8081)
    """Where the web UI listens for `kubectl port-forward`: the pod's loopback address."""
    page_keys_last: _PositiveDuration = timedelta(days=90)
    """The longest time for which a passkey can be registered."""

    @classmethod
    @override
    def settings_customise_sources(
        cls,
        settings_cls: type[BaseSettings],
        init_settings: PydanticBaseSettingsSource,
        env_settings: PydanticBaseSettingsSource,
        dotenv_settings: PydanticBaseSettingsSource,
        file_secret_settings: PydanticBaseSettingsSource,
    ) -> tuple[PydanticBaseSettingsSource, ...]:
        """The environment is an argument of `load_settings`, so no other source may add to it."""
        return (init_settings,)

    @field_validator("client_names")
    @classmethod
    def _check_client_ca_and_names_both_set(
        cls, names: tuple[str, ...], info: ValidationInfo
    ) -> tuple[str, ...]:
        # An invalid CA is not in `info.data`. It has its own error, so this check then passes.
        if bool(info.data.get("client_authorities", names)) != bool(names):
            raise PydanticCustomError(
                "unpaired",
                "COUNTERSIGN_CLIENT_CA and COUNTERSIGN_CLIENT_NAMES go together: an authority signs for others than the API server, too.",
            )
        return names

    @property
    def listen_host(self) -> str:
        if self.listen[0] != "*":
            return self.listen[0]
        return "::" if ":" in self.pod_ip else "0.0.0.0"  # noqa: S104  # listen on all interfaces, because clients connect to the pod's IP

    @property
    def listen_port(self) -> int:
        return self.listen[1]

    @property
    def page(self) -> WebUiConfig | None:
        """The configuration of the web UI, in which reviewers approve with passkeys.

        It is None if the web UI is disabled.
        """
        if not self.page_host:
            return None
        return WebUiConfig(
            self.page_host,
            f"system:serviceaccount:{self.namespace}:countersign-page",
            self.page_keys_last,
        )

    @property
    def log_ring_mib(self) -> int:
        """The size of the stored decision log, or 0 if it is off."""
        if not self.stored_log:
            return 0
        return self.stored_log_mib

    @property
    def webhook_host(self) -> str:
        """The host name of the webhook, which its certificate must be valid for."""
        return urlsplit(self.webhook_url).hostname or f"countersign-webhook.{self.namespace}.svc"


def load_settings(environment: Mapping[str, str], *, default_listen: str) -> Settings:
    """Parses the `COUNTERSIGN_*` variables.

    `default_listen` is the default HOST:PORT. Raises a SettingsError that lists every problem.
    """
    defaults = {
        "COUNTERSIGN_LISTEN": default_listen,
        "COUNTERSIGN_API_SERVER": _get_in_cluster_api_url(environment),
        "COUNTERSIGN_REPLICA": environment.get("HOSTNAME") or None,
    }
    source = EnvSettingsSource(Settings)
    # An empty variable counts as unset.
    source.env_vars = defaults | {name: value for name, value in environment.items() if value}
    try:
        return Settings(**source())
    except ValidationError as error:
        lines = ["Invalid environment variables:", *map(_describe_error, error.errors())]
        raise SettingsError("\n".join(lines)) from error


def _describe_error(error: ErrorDetails) -> str:
    variable = error["loc"][0]
    match error["type"]:
        case "missing":
            return f"{variable} is not set."
        case "value_error":
            return f"{variable}={error['input']!r}: {error['ctx']['error']}."
        case _:
            return error["msg"]


def read_api_connection(environment: Mapping[str, str]) -> tuple[str, Path, Path] | None:
    """Returns the API server's URL, CA file and token file.

    Returns None if no server is configured and this is not a pod. Raises SettingsError.
    """
    server = environment.get("COUNTERSIGN_API_SERVER") or _get_in_cluster_api_url(environment)
    if server is None:
        return None
    try:
        server = _parse_https_url(server)
    except ValueError as error:
        raise SettingsError(f"COUNTERSIGN_API_SERVER={server!r}: {error}.") from error
    ca_file = environment.get("COUNTERSIGN_API_CA_FILE") or str(_SERVICE_ACCOUNT_DIR / "ca.crt")
    return (
        server,
        Path(ca_file),
        Path(environment.get("COUNTERSIGN_TOKEN_FILE") or str(_SERVICE_ACCOUNT_DIR / "token")),
    )
