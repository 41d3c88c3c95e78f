"""The settings of a process that runs against a cluster in memory."""

from countersign.config.settings import Settings, load_settings

_DEFAULTS = load_settings(
    {"COUNTERSIGN_API_SERVER": "https://127.0.0.1:1"}, default_listen="127.0.0.1:1"
)


def make_settings(**changes: object) -> Settings:
    """The product's defaults, with these fields changed."""
    assert changes.keys() <= Settings.model_fields.keys(), "no such setting"
    return _DEFAULTS.model_copy(update=changes)
