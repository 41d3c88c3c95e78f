"""Makes the operator maintain the API server's files for the authorizer."""

from countersign.features.authorizer.files import ConfigMapFiles
from countersign.operator.context import OperatorContext
from countersign.operator.extension import OperatorExtension
from countersign.operator.protection.compile import CompiledGuards


def extend_operator(context: OperatorContext, _: CompiledGuards) -> OperatorExtension:
    settings = context.settings
    if not settings.authorizer:
        return OperatorExtension()
    files = ConfigMapFiles(
        context.api,
        context.clock,
        namespace=settings.namespace,
        webhook_url=settings.webhook_url,
        folder=settings.authorizer_folder,
        shows_certificate=bool(settings.client_names),
    )
    return OperatorExtension(authorizer_files=files)
