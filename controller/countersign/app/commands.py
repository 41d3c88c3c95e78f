"""The commands that Countersign's pods run.

They are `countersign webhook`, `countersign operator` and `countersign serve-page`. The
COUNTERSIGN_* environment variables configure them.
"""

import argparse
import logging
import os
import sys
from collections.abc import Sequence
from typing import TYPE_CHECKING, Final

from countersign.app.features import find_enabled_but_missing_features, list_feature_hook_functions

if TYPE_CHECKING:
    from countersign.config.settings import Settings

_EXIT_USAGE_ERROR: Final = 2


def webhook_command(arguments: Sequence[str]) -> int:
    settings = _load_settings("webhook", arguments, default_listen_address="0.0.0.0:8443")
    if settings is None:
        return _EXIT_USAGE_ERROR
    from countersign.app.webhook import run_webhook  # noqa: PLC0415  # Imported lazily, so that the webhook and the operator do not load each other's code

    return run_webhook(settings)


def operator_command(arguments: Sequence[str]) -> int:
    settings = _load_settings("operator", arguments, default_listen_address="0.0.0.0:8080")
    if settings is None:
        return _EXIT_USAGE_ERROR
    from countersign.app.operator import run_operator  # noqa: PLC0415  # Imported lazily, so that the webhook and the operator do not load each other's code

    return run_operator(settings)


def page_command(arguments: Sequence[str]) -> int:
    settings = _load_settings("serve-page", arguments, default_listen_address="0.0.0.0:8080")
    if settings is None:
        return _EXIT_USAGE_ERROR
    if not settings.page_host:
        sys.stderr.write(
            "COUNTERSIGN_PAGE_HOST is not set: set it to the host name of the web UI (Helm value page.host).\n"
        )
        return _EXIT_USAGE_ERROR
    [serve] = list_feature_hook_functions("web_ui")
    status: int = serve(settings)
    return status


def _load_settings(
    process_name: str, arguments: Sequence[str], *, default_listen_address: str
) -> Settings | None:
    """Reads the settings and configures logging.

    If the settings are invalid, or enable a feature that this build lacks, it prints why to stderr
    and returns None.
    """
    argparse.ArgumentParser(
        prog=f"countersign {process_name}",
        description=f"Run the {process_name} of a cluster. The chart starts it in a pod, and configures it by COUNTERSIGN_* in the environment.",
        allow_abbrev=False,
    ).parse_args(arguments)
    from countersign.config.settings import SettingsError, load_settings  # noqa: PLC0415  # Imported lazily: `--help` must work without the optional server dependencies

    try:
        settings = load_settings(os.environ, default_listen=default_listen_address)
    except SettingsError as error:
        sys.stderr.write(f"{error}\n")
        return None
    if missing := find_enabled_but_missing_features(settings):
        sys.stderr.writelines(f"{message}\n" for message in missing)
        return None
    logging.basicConfig(
        stream=sys.stderr,
        level=settings.log_level.upper(),
        format="%(asctime)s %(levelname)-7s %(name)s: %(message)s",
    )
    return settings
