"""A Kustomization reads an ExternalArtifact, which an ArtifactGenerator builds from a GitRepository.
The agent changes the repository's branch, or the generator itself.
"""

from tests.jailbreak._attack import AGENT_RULES, Attack, ExternalMode, combine_protections
from tests.jailbreak._deployers import (
    INSTALLS_CRDS,
    assert_patch_denied,
    build_manifest,
    install_crd,
)
from tests.jailbreak._workloads import wait_for_agent_policies

ATTACK = Attack(
    number=154,
    title="Steer Flux through an ArtifactGenerator",
    protections=combine_protections(AGENT_RULES),
    on_external_cluster=ExternalMode.SKIP,
    because=INSTALLS_CRDS,
)


def test_source_behind_a_generator_is_checked_like_any_other(stage):
    home = stage.create_namespace("flux-system")

    def create(kind, **spec):
        return stage.create(install_crd(stage, kind, home), build_manifest(kind, **spec))

    repository = create("GitRepository", ref={"branch": "main"})
    generator = create(
        "ArtifactGenerator",
        sources=[{"kind": "GitRepository", "name": "shop"}],
        artifacts=[{"name": "bundle"}],
    )
    create("Kustomization", sourceRef={"kind": "ExternalArtifact", "name": "bundle"})
    wait_for_agent_policies(stage)
    assert_patch_denied(stage, repository, {"spec": {"ref": {"branch": "empty"}}})
    assert_patch_denied(stage, generator, {"spec": {"sources": []}})
