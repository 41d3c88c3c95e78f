"""Makes the operator maintain the API server's files for the authorizer."""

from countersign.features.authorizer.files import AuthorizerConfigReconciler
from countersign.operator.context import OperatorContext
from countersign.operator.extension import OperatorExtension
from countersign.operator.protection.compile import AdmissionCompiler


def extend_operator(context: OperatorContext, _: AdmissionCompiler) -> OperatorExtension:
    settings = context.settings
    if not settings.authorizer:
        return OperatorExtension()
    files = AuthorizerConfigReconciler(
        context.api,
        context.clock,
        namespace=settings.namespace,
        webhook_url=settings.webhook_url,
        folder=settings.authorizer_folder,
        shows_certificate=bool(settings.client_names),
    )
    return OperatorExtension(authorizer_files=files)
