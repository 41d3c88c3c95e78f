"""`python -I tests/runner/isolate.py COMMAND...` runs a command as on a stranger's machine.

The command gets an empty home, and only the variables that this file names. So no result depends on
a developer's kubeconfig, SSH agent, locale or PYTHON… variables. Package managers keep their
settings and caches: a variable points each of them to the real home.

It imports only the standard library, because it runs before anything else.
"""

import os
import shutil
import sys
import tempfile
from collections.abc import Mapping
from pathlib import Path

HOMES = Path(__file__).resolve().parents[2] / "build" / "homes"

# What a person can ask of a make target.
OPTIONS = (
    "BENCH_IDENTITIES", "BENCH_LOG_MIB", "BENCH_MAX_ENTRIES", "BENCH_NAMESPACES",
    "BENCH_REFUSALS", "BENCH_REQUESTS", "BENCH_ROUNDS",
    "CI", "CLUSTER", "COUNTERSIGN_CHROMIUM", "COUNTERSIGN_STATE", "FAULT_SEED", "HYPOTHESIS",
    "JAILBREAK_KUBECONFIG", "JAILBREAK_LABELS", "JAILBREAK_ROLE", "JAILBREAK_SIGN",
    "KEEP", "KEEP_CLUSTER", "KIND_NODE_IMAGE", "KIND_WORKERS",
    "KUBERNETES_BINARIES", "KUBERNETES_VERSION", "NIGHTLY", "NO_COLOR", "OUTCOMES_FILE",
    "PACE", "PLAIN", "PYTHON_BASE_IMAGE", "REFRESH_SAMPLES", "RERUNS_FILE", "TAMPER_ROUNDS",
    "UNDO_MODEL_PLUGIN", "UNDO_MODEL_SEED", "UNDO_MODEL_STEPS",
)  # fmt: skip

# What finds programs, and reaches package indexes and the Docker engine.
ACCESS = (
    "PATH", "LD_LIBRARY_PATH", "TMPDIR",
    "HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY", "http_proxy", "https_proxy", "no_proxy",
    "SSL_CERT_DIR", "SSL_CERT_FILE", "CURL_CA_BUNDLE", "REQUESTS_CA_BUNDLE", "NODE_EXTRA_CA_CERTS",
    "GOMODCACHE", "GONOPROXY", "GONOSUMDB", "GOPRIVATE", "GOPROXY", "GOROOT", "GOSUMDB",
)  # fmt: skip
ACCESS_PREFIXES = ("CONDA_", "DOCKER_", "MAMBA_", "NPM_CONFIG_", "PIP_", "UV_", "npm_config_")


def build_environment(outer: Mapping[str, str], home: Path) -> dict[str, str]:
    kept = {
        name: value
        for name, value in outer.items()
        if name in OPTIONS or name in ACCESS or name.startswith(ACCESS_PREFIXES)
    }
    return {**_locate_package_files(outer), **kept, "HOME": str(home), "LANG": "C.UTF-8"}


def _locate_package_files(outer: Mapping[str, str]) -> dict[str, str]:
    """Returns the variables that name the package managers' caches and settings in the real home."""
    home = Path(outer.get("HOME") or Path.home())
    cache = Path(outer.get("XDG_CACHE_HOME") or home / ".cache")
    config = Path(outer.get("XDG_CONFIG_HOME") or home / ".config")
    caches = {
        "COUNTERSIGN_CACHE": cache / "countersign",
        "GOCACHE": cache / "go-build",
        "GOPATH": home / "go",
        "NPM_CONFIG_CACHE": home / ".npm",
        "PIP_CACHE_DIR": cache / "pip",
        "UV_CACHE_DIR": cache / "uv",
    }
    settings = (
        ("CONDARC", home / ".condarc"),
        ("DOCKER_CONFIG", home / ".docker"),
        ("GOENV", config / "go" / "env"),
        ("MAMBARC", home / ".mambarc"),
        ("NETRC", home / ".netrc"),
        ("NPM_CONFIG_USERCONFIG", home / ".npmrc"),
        ("PIP_CONFIG_FILE", home / ".pip" / "pip.conf"),
        ("PIP_CONFIG_FILE", config / "pip" / "pip.conf"),
        ("UV_CONFIG_FILE", config / "uv" / "uv.toml"),
    )
    found = {name: str(folder) for name, folder in caches.items()}
    found |= {name: str(file) for name, file in settings if file.exists()}
    for name in [*caches, *dict(settings)]:
        if outer.get(name):
            found[name] = os.path.expanduser(outer[name])  # noqa: PTH111  # GOPATH is a list of paths
    # A variable would override what `go env -w` has stored.
    for name in _read_go_settings(found.get("GOENV", "")) - outer.keys():
        found.pop(name, None)
    return found


def _read_go_settings(file: str) -> set[str]:
    if not Path(file).is_file():
        return set()
    return {line.partition("=")[0] for line in Path(file).read_text().splitlines()}


def create_home(homes: Path) -> Path:
    """Returns an empty folder for this process, and removes those of processes that have ended."""
    homes.mkdir(parents=True, exist_ok=True)
    for home in homes.iterdir():
        pid = home.name.partition("-")[0]
        if not Path("/proc", pid).exists():
            shutil.rmtree(home, ignore_errors=True)
    return Path(tempfile.mkdtemp(prefix=f"{os.getpid()}-", dir=homes))


if __name__ == "__main__":
    if not sys.argv[1:]:
        sys.exit(__doc__)
    os.execvpe(sys.argv[1], sys.argv[1:], build_environment(os.environ, create_home(HOMES)))
