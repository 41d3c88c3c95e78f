"""Tests the HTTPS server's limits and lifecycle over real connections."""

import asyncio
import gc
import os
import signal
import ssl
import threading
import weakref
from concurrent.futures import ThreadPoolExecutor

import pytest
from cryptography import x509

from countersign.http import review_route, server
from tests.support.pems import IssuedCertificate, generate_ec_key, generate_rsa_key
from tests.support.webhook import (
    HEAD,
    ScriptedService,
    WebhookServerHarness,
    build_admission_review,
    build_http_request,
    read_http_response,
    read_until_closed,
    run_webhook_server,
)


@pytest.fixture(scope="module")
def shared():
    with run_webhook_server() as started:
        yield started


@pytest.fixture(scope="module")
def impatient():
    with run_webhook_server(seconds=0.5) as started:
        yield started


# --- timeouts


IDLE = 0.125


class StoppedClock:
    """The server's clock, which only the test moves."""

    def __init__(self):
        self.now = 0.0
        self.reads = threading.Semaphore(0)

    def monotonic(self):
        self.reads.release()
        return self.now

    def advance(self, seconds):
        """Returns once the server has checked its open connections at the new time."""
        self.now += seconds
        self.reads = threading.Semaphore(0)
        for _ in range(20):
            assert self.reads.acquire(timeout=30), "the server has closed every connection"


@pytest.fixture
def clock(monkeypatch):
    stopped = StoppedClock()
    monkeypatch.setattr(server, "time", stopped)
    return stopped


@pytest.fixture
def idling(clock):
    with run_webhook_server(idle=IDLE) as started:
        yield started


def test_connection_without_a_complete_request_is_closed(idling, clock):
    """Sending bytes slowly does not extend the timeout."""
    silent = idling.open_tls_connection()
    stalled = idling.open_tcp_connection()
    trickling = [idling.open_tls_connection() for _ in range(3)]
    # Announces a ClientHello of 508 bytes, which never arrive.
    stalled.sendall(b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc")
    for connection, begun in zip(
        trickling,
        [b"\r\n", HEAD + b"x: ", b"GET /livez HTTP/1.1\r\nhost: x\r\ncontent-length: 1000\r\n\r\n"],
        strict=True,
    ):
        connection.sendall(begun)
    clock.advance(0)
    clock.advance(IDLE / 2)
    for connection in trickling:
        connection.sendall(b"\r")
    clock.advance(IDLE / 4)
    assert len(idling.web.open) == 5
    clock.now = IDLE
    for connection in trickling:
        read_until_closed(connection)
    assert read_until_closed(silent) == b""
    assert stalled.recv(1) == b""


def test_closed_connection_is_freed_without_a_garbage_collection():
    freed = threading.Event()
    with run_webhook_server() as started:
        connection = started.open_tls_connection()
        connection.sendall(build_http_request(build_admission_review()))
        read_http_response(connection)
        weakref.finalize(*started.web.open, freed.set)
        gc.disable()
        try:
            connection.close()
            assert freed.wait(10)
        finally:
            gc.enable()


def test_incomplete_body_times_out_with_408(impatient):
    connection = impatient.open_tls_connection()
    connection.sendall(build_http_request(build_admission_review())[:-1])
    answer = read_until_closed(connection)
    assert answer.startswith(b"HTTP/1.1 408 ")
    assert answer.endswith(
        b"The review did not arrive, or was not decided, within 0.5 seconds. Retry the request; if it persists, tell your platform team."
    )


def test_slow_decision_times_out_with_408(impatient):
    assert (
        impatient.send_http_request("POST", "/validate", build_admission_review("sleep-30"))[0]
        == 408
    )


def test_connection_stays_open_while_in_use(idling, clock):
    connection = idling.open_tls_connection()
    for _ in range(3):
        clock.advance(IDLE * 3 / 4)
        connection.sendall(build_http_request(build_admission_review()))
        assert b"connection: close" not in read_http_response(connection)[0]


def test_default_idle_timeout_exceeds_the_api_servers():
    assert server.IDLE_TIMEOUT > 90, (
        "the API server keeps idle connections for 90 s, and never sends a POST twice"
    )


# --- size limits


@pytest.mark.parametrize(
    "begun",
    [
        HEAD,
        HEAD + b"transfer-encoding: chunked\r\n\r\n0\r\n",
        b"GET /livez HTTP/1.1\r\nhost: x\r\ncontent-length: 99999999\r\n\r\n",
    ],
)
def test_connection_is_closed_when_unread_input_exceeds_the_limit(shared, begun):
    connection, sent = shared.open_tls_connection(), 0
    connection.sendall(begun)
    with pytest.raises((ConnectionError, ssl.SSLError)):  # noqa: PT012  (closed at whichever write it is)
        while sent < 100_000_000:
            sent += connection.send(b"x: " + b"a" * 1000 + b"\r\n")
    assert sent < 10_000_000


def test_large_admission_reviews_are_answered_and_oversized_ones_get_413(shared):
    connection = shared.open_tls_connection()
    for _ in range(3):
        connection.sendall(build_http_request(build_admission_review(padding=1_500_000)))
        assert b"held: payments" in read_http_response(connection)[1]
    connection.sendall(build_http_request(build_admission_review(padding=8_000_000)))
    assert read_http_response(connection)[0].startswith(b"HTTP/1.1 413 ")


def test_admission_review_of_the_largest_storable_object_is_answered(shared):
    """An object with 1.5 MB of `<` fits in etcd, and an UPDATE review contains the object twice."""
    connection = shared.open_tls_connection()
    connection.sendall(
        build_http_request(
            build_admission_review(padding=3_000_000).replace(
                b"x" * 3_000_000, rb"\u003c" * 3_000_000
            )
        )
    )
    assert b"held: payments" in read_http_response(connection)[1]


def test_admission_review_that_would_exhaust_memory_gets_413(shared):
    """7 MB of `[],` would take 350 MB once parsed."""
    connection = shared.open_tls_connection()
    connection.sendall(
        build_http_request(
            build_admission_review().replace(b'"data": ""', b'"data": [' + b"[]," * 600_000 + b"0]")
        )
    )
    answer = read_http_response(connection)
    assert answer[0].startswith(b"HTTP/1.1 413 ")
    assert b"too many parts" in answer[1]


@pytest.fixture
def arrived(monkeypatch):
    """Limits the memory budget to one large review. The event is set once the server has read it."""
    sizes, event, measure_text = [], threading.Event(), review_route.measure_unescaped_json_length

    def counting(piece):
        sizes.append(len(piece))
        if sum(sizes) >= 900_000:
            event.set()
        return measure_text(piece)

    monkeypatch.setattr(review_route, "MAX_BODIES_BYTES", 3_000_000)
    monkeypatch.setattr(review_route, "measure_unescaped_json_length", counting)
    return event


def test_admission_review_counts_against_the_memory_budget_until_answered(arrived, monkeypatch):
    may_answer = threading.Event()
    answer = ScriptedService.answer_admission_request

    async def answer_later(*arguments, **options):
        await asyncio.to_thread(may_answer.wait, 60)
        return await answer(*arguments, **options)

    monkeypatch.setattr(ScriptedService, "answer_admission_request", answer_later)
    with run_webhook_server(seconds=60) as started:
        first = started.open_tls_connection()
        first.sendall(build_http_request(build_admission_review("first", padding=900_000)))
        assert arrived.wait(60)
        assert (
            started.send_http_request("POST", "/validate", build_admission_review(padding=900_000))[
                0
            ]
            == 429
        )
        may_answer.set()
        assert b"held: first" in read_http_response(first)[1]
        assert started.get_admission_response("payments")["allowed"] is False


def test_large_admission_review_gets_429_while_the_memory_budget_is_exhausted(arrived):
    with run_webhook_server(seconds=60) as started:
        first = started.open_tls_connection()
        first.sendall(build_http_request(build_admission_review(padding=900_000))[:-1])
        assert arrived.wait(60)
        assert (
            started.send_http_request("POST", "/validate", build_admission_review(padding=900_000))[
                0
            ]
            == 429
        )
        assert started.get_admission_response("payments")["allowed"] is False, (
            "a small one needs no room"
        )
        first.sendall(b"}")
        assert b"held: payments" in read_http_response(first)[1]


def test_idle_connections_are_evicted_to_admit_new_clients():
    with run_webhook_server(most=5) as started:
        first = started.open_tls_connection()
        hoarded = [started.open_tcp_connection() for _ in range(20)]
        assert read_until_closed(first) == b""
        assert started.get_admission_response("payments")["allowed"] is False
        assert hoarded[0].recv(1) == b"", "the one that has been idle for longest"
        used = started.open_tls_connection()
        for _ in range(10):
            used.sendall(build_http_request(build_admission_review()))
            assert b"held: payments" in read_http_response(used)[1]
            started.open_tcp_connection()


def test_server_requires_tls_1_2_and_disables_renegotiation(shared):
    """Otherwise a TLS 1.2 client could force endless handshakes."""
    assert shared.web.context.minimum_version is ssl.TLSVersion.TLSv1_2
    assert shared.web.context.options & ssl.OP_NO_RENEGOTIATION


# --- lifecycle


def test_certificate_reload_fails_no_request(shared):
    kept = shared.open_tls_connection()
    for pair in [
        shared.authority.issue(key())
        for key in (generate_rsa_key, generate_ec_key, generate_rsa_key)
    ]:
        shared.install_certificate(pair)
        assert fetch_served_serial(shared) == pair.serial
        kept.sendall(build_http_request(build_admission_review()))
        assert b"held: payments" in read_http_response(kept)[1]


def test_invalid_key_pair_leaves_the_old_certificate_in_use(shared):
    good, other = (shared.authority.issue(generate_ec_key()) for _ in range(2))
    shared.install_certificate(good)
    for bad in (
        None,
        IssuedCertificate(other.chain, good.key, good.authority, 0),
        IssuedCertificate(b"", b"", b"", 0),
    ):
        shared.install_certificate(bad)
        assert fetch_served_serial(shared) == good.serial
        assert shared.send_http_request("GET", "/readyz") == (200, "ok")


def fetch_served_serial(started):
    """Returns the serial number of the certificate that a new connection gets."""
    with started.open_tls_connection() as connection:
        return x509.load_der_x509_certificate(
            connection.getpeercert(binary_form=True) or b""
        ).serial_number


def test_server_drains_on_sigterm_without_losing_an_admission_review():
    started = WebhookServerHarness(drain=0.5)
    started.install_certificate(started.authority.issue(generate_ec_key()))

    def keep_sending_reviews():
        """Reuses its connection until the server asks to close it, as an API server does."""
        client, asked = started.open_https_connection(), 0
        while not started.web.should_exit:
            try:
                client.request("POST", "/validate", build_admission_review())
                assert b"held: payments" in client.getresponse().read()
            except ConnectionError:
                assert started.web.should_exit, "it was asked once more after the drain was over"
            asked += 1
        client.close()
        return asked

    def talk():
        try:
            kept, thinking = started.open_tls_connection(), started.open_tls_connection()
            kept.sendall(build_http_request(build_admission_review()))
            assert b"connection: close" not in read_http_response(kept)[0]
            os.kill(os.getpid(), signal.SIGTERM)
            thinking.sendall(build_http_request(build_admission_review("sleep-0.7")))
            while started.send_http_request("GET", "/readyz") != (503, "shutting down"):
                assert not started.web.should_exit
            kept.sendall(build_http_request(build_admission_review()))
            head, body = read_http_response(kept)
            assert b"connection: close" in head, "it is answered, and asked to come back elsewhere"
            assert b"held: payments" in body
            assert b"held: sleep-0.7" in read_http_response(thinking)[1], (
                "what was being decided when the drain ended"
            )
        finally:
            started.close()

    with ThreadPoolExecutor() as pool:
        asking, talking = pool.submit(keep_sending_reviews), pool.submit(talk)
        started.run()
        talking.result()
        assert asking.result() > 1, "it goes on while the process drains"
