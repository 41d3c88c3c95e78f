"""Other projects' webhooks: one drops Countersign's labels and annotations, one denies deletions."""

import base64
import json
import ssl
import threading
from contextlib import ExitStack, contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.controlplane.api import OURS, path
from tests.controlplane.objects import manifest, unique_name
from tests.controlplane.pki import Authority
from tests.controlplane.sentinel import wait_for_admission_reload

FROZEN = "A change freeze is in force."


def _drop_our_metadata(request):
    patch = [
        {"op": "remove", "path": f"/metadata/{member}/{key.replace('/', '~1')}"}
        for member in ("labels", "annotations")
        for key in request["object"]["metadata"].get(member, {})
        if key.startswith(f"{OURS}/")
    ]
    if not patch:
        return {"allowed": True}
    encoded = base64.b64encode(json.dumps(patch).encode()).decode()
    return {"allowed": True, "patchType": "JSONPatch", "patch": encoded}


class _Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["request"]
        response = {"uid": request["uid"], **self.server.answer(request)}
        review = manifest("AdmissionReview", "", api="admission.k8s.io/v1", response=response)
        body = json.dumps(review).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


@contextmanager
def _serve(answer):
    """Yields the `clientConfig` of a server on loopback."""
    with TemporaryDirectory() as folder:
        certificate = Path(folder, "ca.crt")
        authority = Authority.load_or_make(certificate, Path(folder, "ca.key"))
        bundle = base64.b64encode(certificate.read_bytes()).decode()
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    authority.server([], ["127.0.0.1"]).load_into(context)
    with ThreadingHTTPServer(("127.0.0.1", 0), _Handler) as server:
        server.answer = answer
        server.socket = context.wrap_socket(server.socket, server_side=True)
        thread = threading.Thread(target=server.serve_forever)
        thread.start()
        try:
            yield {"url": f"https://127.0.0.1:{server.server_port}/", "caBundle": bundle}
        finally:
            server.shutdown()
            thread.join()


@contextmanager
def _register(admin, kind, operations, condition, answer, **fields):
    """Lets `answer` decide on the requests for which the CEL `condition` holds."""
    rule = {"apiGroups": ["*"], "apiVersions": ["*"], "operations": operations, "resources": ["*"]}
    with ExitStack() as stack:
        webhook = {
            "name": "tidy.example.com",
            "clientConfig": stack.enter_context(_serve(answer)),
            "rules": [rule],
            "matchConditions": [{"name": "selected", "expression": condition}],
            "sideEffects": "None",
            "admissionReviewVersions": ["v1"],
            **fields,
        }
        body = manifest(kind, unique_name("tidy"), webhooks=[webhook])
        stack.callback(wait_for_admission_reload, admin)  # It is called for a moment longer.
        stack.enter_context(admin.temporary(path(f"{kind.lower()}s"), body))
        wait_for_admission_reload(admin)
        yield


def drop_our_metadata(admin, condition):
    """Drops them from each write for which the CEL `condition` holds.

    The API server calls this webhook again if another one has changed the object, as Kyverno's
    asks for. Its name sorts last, so that it then runs after ours.
    """
    return _register(
        admin,
        "MutatingWebhookConfiguration",
        ["CREATE", "UPDATE"],
        condition,
        _drop_our_metadata,
        reinvocationPolicy="IfNeeded",
    )


def freeze_deletions(admin, condition):
    """Denies each deletion for which the CEL `condition` holds. Our webhook is asked too."""
    denial = {"allowed": False, "status": {"message": FROZEN}}
    return _register(
        admin, "ValidatingWebhookConfiguration", ["DELETE"], condition, lambda _: denial
    )


def in_namespace(name):
    """The condition for the objects in a namespace, without the Namespace itself."""
    return f'request.?namespace.orValue("") == "{name}" && request.kind.kind != "Namespace"'
