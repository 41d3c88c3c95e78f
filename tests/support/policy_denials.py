"""Denials by admission policies, in words that no version of ours has."""

from countersign.kube.api import ApiError


def build_policy_denial(policy):
    """The API server's error if this ValidatingAdmissionPolicy denies a write."""
    words = f"ValidatingAdmissionPolicy '{policy}' with binding '{policy}' denied request"
    return ApiError(403, f'things.example.com "x" is forbidden: {words}: it quotes the Secret')
