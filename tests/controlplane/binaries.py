"""Provides the control plane's binaries. They are downloaded, installed from conda-forge, or built
from their Go modules, and cached by the hash of their inputs.

`kubernetes` and `helm` are separate modules, so that a new helm does not invalidate the cached API
server, and so that CACHE/kubernetes-HASH can also serve a builder of kind node images (which looks
for its binaries in `bin/`). `conformance` is a third module, since only `make conformance` needs
it.
"""

import hashlib
import json
import os
import platform
import re
import shutil
import subprocess
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from tests.controlplane import cache, conda, downloads, gotoolchain
from tests.controlplane.errors import DownloadFailed, HarnessError, format_file_tail
from tests.controlplane.files import lock, write_atomically
from tests.controlplane.paths import HERE
from tests.controlplane.progress import Progress, Step

KUBERNETES_VERSION = "v1.36.3"
# With an older one, `kind load` cannot read the containerd configuration of our node images.
OLDEST_KIND = (0, 32)
STRIPPED = "-s -w"
# CGO_ENABLED must match every other build of these modules. Another value uses another compiler
# cache, and costs ten more minutes.
BUILD_ENVIRONMENT = {
    "CGO_ENABLED": "0",
    "GOFLAGS": "-mod=readonly -buildvcs=false",
    "GOTOOLCHAIN": "local",
    "GOWORK": "off",
}


def _build_version_ldflags(version: str) -> str:
    """Returns the linker flags that set a Kubernetes binary's version."""
    place = "k8s.io/component-base/version"
    major, minor, *_ = version.removeprefix("v").split(".")
    return f"{STRIPPED} -X {place}.gitVersion={version} -X {place}.gitMajor={major} -X {place}.gitMinor={minor}"


STAMPED = _build_version_ldflags(KUBERNETES_VERSION)


@dataclass(frozen=True, slots=True)
class Tool:
    """A Go program to build. If its name ends in `.test`, it is compiled from its package's tests."""

    name: str
    package: str
    linker_flags: str = STRIPPED

    @property
    def made_as(self) -> str:
        """The name that Go gives the binary: the last element of its package path that is not a
        version.
        """
        return re.sub(r"/v\d+$", "", self.package).rpartition("/")[2] + (
            ".test" if self.name.endswith(".test") else ""
        )


@dataclass(frozen=True, slots=True)
class Module:
    """A go.mod under tools/, and the programs built from it."""

    name: str
    tools: tuple[Tool, ...]

    @property
    def source(self) -> Path:
        return HERE / "tools" / self.name

    @property
    def go(self) -> tuple[int, ...]:
        """The oldest Go version that can compile the module."""
        asked = re.search(r"^go (\d+)\.(\d+)", (self.source / "go.mod").read_text(), re.MULTILINE)
        return tuple(map(int, asked.groups())) if asked else gotoolchain.OLDEST


KUBERNETES = Module(
    "kubernetes",
    (
        Tool("etcd", "go.etcd.io/etcd/server/v3"),
        Tool("kube-apiserver", "k8s.io/kubernetes/cmd/kube-apiserver", STAMPED),
        Tool("kube-controller-manager", "k8s.io/kubernetes/cmd/kube-controller-manager", STAMPED),
        Tool("kubectl", "k8s.io/kubernetes/cmd/kubectl", STAMPED),
    ),
)
HELM = Module("helm", (Tool("helm", "helm.sh/helm/v4/cmd/helm"), Tool("kind", "sigs.k8s.io/kind")))
CONFORMANCE = Module("conformance", (Tool("e2e.test", "k8s.io/kubernetes/test/e2e", STAMPED),))
FLUX = Module("flux", (Tool("kustomize-controller", "github.com/fluxcd/kustomize-controller"),))
KREW = Module("krew", (Tool("krew", "sigs.k8s.io/krew/cmd/krew"),))
FOREIGN_CRDS = Module("crds", ())
_FOREIGN_CRD_FILES = {
    "github.com/fluxcd/helm-controller": "config/crd/bases/helm.toolkit.fluxcd.io_helmreleases.yaml",
    "github.com/fluxcd/source-controller": "config/crd/bases/source.toolkit.fluxcd.io_gitrepositories.yaml",
    "sigs.k8s.io/gateway-api": "config/crd/standard/gateway.networking.k8s.io_httproutes.yaml",
}
MODULES = (KUBERNETES, HELM, CONFORMANCE)
_SERVERS = ("kube-apiserver", "kube-controller-manager")
# KUBERNETES_VERSION can select one of these modules to replace the binaries of KUBERNETES. They are
# always compiled.
NEWER = {
    minor: Module(
        f"kubernetes-{minor}",
        tuple(
            Tool(name, f"k8s.io/kubernetes/cmd/{name}", _build_version_ldflags(version))
            for name in _SERVERS
        ),
    )
    for minor, version in (("1.37", "v1.37.2"), ("1.38", "v1.38.0-rc.0"))
}
LOCAL_CLUSTER = ("etcd", "kube-apiserver", "kube-controller-manager", "kubectl", "helm")
KIND_CLUSTER = ("kubectl", "helm", "kind")
CONFORMANCE_TESTS = ("e2e.test",)


def compute_module_digest(module: Module, target: str) -> str:
    """Returns 16 hex digits that hash every input of the binaries: go.mod, go.sum, the flags and
    the platform.
    """
    content = hashlib.sha256()
    for name in ("go.mod", "go.sum"):
        content.update(hashlib.sha256((module.source / name).read_bytes()).digest())
    content.update(repr((module.tools, sorted(BUILD_ENVIRONMENT.items()), target)).encode())
    return content.hexdigest()[:16]


def get_module_cache_folder(module: Module) -> Path:
    """Returns the cache folder for this module's binaries."""
    return (
        cache.get_cache_folder()
        / f"{module.name}-{compute_module_digest(module, f'{platform.system()}-{platform.machine()}'.lower())}"
    )


def ensure_programs(names: Iterable[str], progress: Progress) -> dict[str, Path]:
    """Returns the paths of the named programs. KUBERNETES_BINARIES selects their source:

    `download` (official releases), `conda` (conda-forge), `build` (compiled locally), or a folder
    that holds them. If it is unset, cached programs are used, and the rest come from the first of
    these three sources that works. `kind` is taken from the PATH if that one is new enough.

    Raises: HarnessError
    """
    wanted = list(names)
    found: dict[str, Path] = {}
    if "kind" in wanted and (kind := _find_usable_kind()):
        found["kind"] = kind
    match os.environ.get("KUBERNETES_VERSION", ""):
        case "" | "1.36":
            pass
        case minor if minor in NEWER:
            found |= _ensure_module_built(
                NEWER[minor], [tool for tool in NEWER[minor].tools if tool.name in wanted], progress
            )
        case other:
            raise HarnessError(
                f"KUBERNETES_VERSION is {other}. Choose 1.36 (the default), {' or '.join(NEWER)}; others run on kind, by KIND_NODE_IMAGE."
            )
    remaining = [name for name in wanted if name not in found]
    match os.environ.get("KUBERNETES_BINARIES", ""):
        case "":
            return found | _get_from_fastest_source(remaining, progress)
        case "download":
            return found | downloads.ensure_programs(remaining, progress)
        case "conda":
            return found | _get_from_conda(remaining, progress)
        case "build":
            return found | _get_by_compiling(remaining, progress)
        case folder:
            return found | _find_in_folder(Path(folder).expanduser().resolve(), remaining)


def _find_usable_kind() -> Path | None:
    """Returns the `kind` of the PATH, if it is the release OLDEST_KIND or a later one."""
    kind = shutil.which("kind")
    if kind is None:
        return None
    try:
        answer = subprocess.run([kind, "version"], capture_output=True, text=True, check=False)
    except OSError:
        return None
    release = re.match(r"kind v(\d+)\.(\d+)\.\d+ ", answer.stdout)
    if release and (int(release[1]), int(release[2])) >= OLDEST_KIND:
        return Path(kind)
    return None


def get_flux_files() -> tuple[Path, Path]:
    """Returns where `ensure_flux` puts kustomize-controller and its CRD."""
    folder = get_module_cache_folder(FLUX)
    return folder / "bin" / FLUX.tools[0].name, folder / "kustomizations.yaml"


def ensure_flux(progress: Progress) -> None:
    """Compiles Flux's kustomize-controller, and copies its CRD from the Go module."""
    _ensure_module_built(FLUX, list(FLUX.tools), progress)
    _, definition = get_flux_files()
    if definition.exists():
        return
    folder = _download_source(FLUX, FLUX.tools[0].package, progress)
    [source] = folder.glob("config/crd/bases/*.yaml")
    write_atomically(definition, source.read_text())


def ensure_krew(progress: Progress) -> Path:
    return _ensure_module_built(KREW, list(KREW.tools), progress)["krew"]


def get_foreign_crds_file() -> Path:
    """Returns where `ensure_foreign_crds` puts the CRDs that the files in docs/examples need."""
    return get_module_cache_folder(FOREIGN_CRDS) / "crds.yaml"


def ensure_foreign_crds(progress: Progress) -> None:
    """Copies the CRDs of Flux and of the Gateway API from their Go modules."""
    if get_foreign_crds_file().exists():
        return
    definitions = [
        (_download_source(FOREIGN_CRDS, required, progress) / file).read_text()
        for required, file in _FOREIGN_CRD_FILES.items()
    ]
    write_atomically(get_foreign_crds_file(), "\n---\n".join(definitions))


def _download_source(module: Module, required: str, progress: Progress) -> Path:
    """Returns the source folder of a Go module that `module` requires."""
    listed = subprocess.check_output(
        [gotoolchain.find_go(progress, module.go), "mod", "download", "-json", required],
        cwd=module.source,
        env=os.environ | BUILD_ENVIRONMENT,
    )
    return Path(json.loads(listed)["Dir"])


def describe_version_and_source(programs: Mapping[str, Path]) -> str:
    """Describes the Kubernetes version of these programs, and their source."""
    server = programs["kube-apiserver"]
    asked = subprocess.run([server, "--version"], capture_output=True, text=True, check=False)
    if server == downloads.get_download_path(server.name):
        source = "from the official downloads"
    elif server == conda.get_program_path(server.name):
        source = "from conda-forge"
    elif server.is_relative_to(cache.get_cache_folder()):
        source = "compiled from its Go modules"
    else:
        source = f"from {server.parent}"
    return f"{asked.stdout.strip() or 'Kubernetes'}, {source}"


def _get_from_fastest_source(names: list[str], progress: Progress) -> dict[str, Path]:
    """conda-forge has an older Kubernetes, so it is skipped if KUBERNETES_VERSION is set."""
    found = _find_cached(names)
    if len(found) == len(names):
        return found
    may_use_conda = not os.environ.get("KUBERNETES_VERSION") and not conda.PROGRAMS.isdisjoint(
        names
    )
    if may_use_conda and conda.is_installed():
        return _get_from_conda(names, progress)
    try:
        return found | downloads.ensure_programs(
            [name for name in names if name not in found], progress
        )
    except DownloadFailed as error:
        progress.say(f"  {error}")
    if may_use_conda and conda.find_conda_client():
        try:
            return _get_from_conda(names, progress)
        except DownloadFailed as error:
            progress.say(f"  {error}")
    progress.say(
        "  Compiling instead: once, for up to a quarter of an hour on two cores."
        + ("" if conda.find_conda_client() else " With micromamba on the PATH it takes seconds.")
    )
    found = _find_cached(names)
    return found | _get_by_compiling([name for name in names if name not in found], progress)


def _get_from_conda(names: list[str], progress: Progress) -> dict[str, Path]:
    """Programs that conda-forge lacks come from the other sources."""
    found = conda.ensure_programs([name for name in names if name in conda.PROGRAMS], progress)
    return found | _get_from_fastest_source([name for name in names if name not in found], progress)


def _find_cached(names: Iterable[str]) -> dict[str, Path]:
    compiled = {
        tool.name: get_module_cache_folder(module) / "bin" / tool.name
        for module in MODULES
        for tool in module.tools
    }
    places = [
        (name, place)
        for name in names
        for place in (downloads.get_download_path(name), compiled[name])
        if place
    ]
    return {name: place for name, place in places if place.exists()}


def _find_in_folder(folder: Path, names: Iterable[str]) -> dict[str, Path]:
    paths = {name: folder / name for name in names}
    missing = [
        name for name, path in paths.items() if not os.access(path, os.X_OK) or not path.is_file()
    ]
    if missing:
        raise HarnessError(
            f"KUBERNETES_BINARIES is {folder}, which has no executable {', '.join(missing)}. "
            "Put them there, or unset the variable: then they are downloaded, installed from conda-forge, or compiled."
        )
    return paths


def _get_by_compiling(names: Iterable[str], progress: Progress) -> dict[str, Path]:
    found: dict[str, Path] = {}
    for module in MODULES:
        found |= _ensure_module_built(
            module, [tool for tool in module.tools if tool.name in names], progress
        )
    return found


def _ensure_module_built(
    module: Module, tools: list[Tool], progress: Progress
) -> Mapping[str, Path]:
    folder = get_module_cache_folder(module)
    paths = {tool.name: folder / "bin" / tool.name for tool in tools}
    if all(path.exists() for path in paths.values()):
        return paths
    cache.require_space(cache.get_cache_folder())
    go = gotoolchain.find_go(progress, module.go)
    with lock(
        folder.with_suffix(".lock"),
        lambda: progress.say(f"  waiting for another process that builds {module.name}"),
    ):
        if missing := [tool for tool in tools if not paths[tool.name].exists()]:
            with progress.step(f"compiling {module.name} (once)") as step:
                _compile(go, module, missing, step)
    return paths


def _compile(go: Path, module: Module, tools: list[Tool], step: Step) -> None:
    """Builds all tools in one command, so that the others compile while one is linked, which uses
    only one core.
    """
    unfinished, finished = (
        get_module_cache_folder(module) / "unfinished",
        get_module_cache_folder(module) / "bin",
    )
    shutil.rmtree(unfinished, ignore_errors=True)
    unfinished.mkdir(parents=True)
    finished.mkdir(exist_ok=True)
    packages = [tool.package for tool in tools]
    flags = [flag for tool in tools for flag in ("-ldflags", f"{tool.package}={tool.linker_flags}")]
    verb = ("test", "-c", "-vet=off") if tools[0].name.endswith(".test") else ("build",)
    log = unfinished / "log"
    where: Mapping[str, Any] = {
        "cwd": module.source,
        "env": {**_build_compiler_gc_env(), **os.environ, **BUILD_ENVIRONMENT},
    }
    listed = subprocess.run(
        [go, "list", "-deps", *packages], **where, capture_output=True, check=False
    )
    wanted = len(listed.stdout.splitlines())
    command = ["nice", go, *verb, "-v", *flags, "-o", f"{unfinished}/", *packages]
    with (
        log.open("wb") as output,
        subprocess.Popen(
            command, **where, stdin=subprocess.DEVNULL, stdout=output, stderr=output
        ) as build,
    ):
        while build.poll() is None:
            step.note = f"{len(log.read_bytes().splitlines())} of {wanted} packages"
            with suppress(subprocess.TimeoutExpired):
                build.wait(1)
    if build.returncode != 0:
        raise HarnessError(
            f"compiling {module.name} failed ({go} {verb[0]} {' '.join(packages)}, in {module.source}):\n{format_file_tail(log)}"
        )
    for tool in tools:
        (unfinished / tool.made_as).replace(finished / tool.name)


def _build_compiler_gc_env() -> dict[str, str]:
    """The Go compiler spends a quarter of its time on garbage collection.

    One compiler runs on each core, and an equal share of half the memory lets each one skip it.
    """
    share = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") // 2 // (os.cpu_count() or 1)
    return {"GOGC": "off", "GOMEMLIMIT": str(share)} if share >= 1 << 30 else {}
