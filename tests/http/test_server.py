"""The server's bounds and its life, each shown on a real connection."""

import os
import signal
import ssl
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from cryptography import x509

from countersign.http import review_route, server
from tests.support.pems import Issued, ec_key, rsa_key
from tests.support.webhook import HEAD, Webhook, one_answer, request, review, until_closed, webhook


@pytest.fixture(scope="module")
def shared():
    with webhook() as started:
        yield started


@pytest.fixture(scope="module")
def impatient():
    with webhook(idle=1, seconds=0.5) as started:
        yield started


# --- too slow


def test_a_client_that_brings_no_whole_request_is_closed(impatient):
    """Trickling buys no time."""
    began = time.monotonic()
    silent, stalled, *trickling = (
        impatient.raw(),
        impatient.silent(),
        *(impatient.raw() for _ in range(3)),
    )
    # A ClientHello of 508 bytes, which do not follow.
    stalled.sendall(b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc")
    for connection, begun in zip(
        trickling,
        [b"\r\n", HEAD + b"x: ", b"GET /livez HTTP/1.1\r\ncontent-length: 1000\r\n\r\n"],
        strict=True,
    ):
        connection.sendall(begun)
    while trickling and time.monotonic() - began < 5:
        time.sleep(0.05)
        trickling = [connection for connection in trickling if is_open(connection)]
    assert trickling == []
    assert until_closed(silent) == b""
    assert stalled.recv(1) == b""
    assert 0.9 < time.monotonic() - began < 3


def is_open(connection):
    try:
        connection.sendall(b"\r")
    except (ConnectionError, ssl.SSLError):
        return False
    return True


def test_a_body_that_does_not_arrive_is_refused(impatient):
    connection = impatient.raw()
    connection.sendall(request(review())[:-1])
    answer = until_closed(connection)
    assert answer.startswith(b"HTTP/1.1 408 ")
    assert answer.endswith(b"The review did not arrive, or was not decided, within 0.5 seconds.")


def test_a_decision_that_does_not_come_is_refused(impatient):
    assert impatient.ask("POST", "/validate", review("sleep-30"))[0] == 408


def test_a_connection_is_kept_while_it_is_used(impatient):
    connection = impatient.raw()
    for _ in range(8):
        connection.sendall(request(review()))
        assert b"connection: close" not in one_answer(connection)[0]
        time.sleep(0.15)


def test_what_ships_outlasts_the_api_server():
    assert server.IDLE > 90, (
        "the API server keeps idle connections for 90 s, and never sends a POST twice"
    )


# --- too much


@pytest.mark.parametrize(
    "begun",
    [
        HEAD,
        HEAD + b"transfer-encoding: chunked\r\n\r\n0\r\n",
        b"GET /livez HTTP/1.1\r\ncontent-length: 99999999\r\n\r\n",
    ],
)
def test_what_nobody_reads_is_bounded(shared, begun):
    connection, sent = shared.raw(), 0
    connection.sendall(begun)
    with pytest.raises((ConnectionError, ssl.SSLError)):  # noqa: PT012  (closed at whichever write it is)
        while sent < 100_000_000:
            sent += connection.send(b"x: " + b"a" * 1000 + b"\r\n")
    assert sent < 10_000_000


def test_large_reviews_are_answered_and_larger_ones_refused(shared):
    connection = shared.raw()
    for _ in range(3):
        connection.sendall(request(review(padding=1_500_000)))
        assert b"held: payments" in one_answer(connection)[1]
    connection.sendall(request(review(padding=8_000_000)))
    assert one_answer(connection)[0].startswith(b"HTTP/1.1 413 ")


def test_the_largest_objects_are_answered(shared):
    """1.5 MB of `<` fit into etcd, and an UPDATE shows the object twice."""
    connection = shared.raw()
    connection.sendall(
        request(review(padding=3_000_000).replace(b"x" * 3_000_000, rb"\u003c" * 3_000_000))
    )
    assert b"held: payments" in one_answer(connection)[1]


def test_objects_that_would_fill_the_memory_are_refused(shared):
    """7 MB of `[],` would take 350 MB."""
    connection = shared.raw()
    connection.sendall(
        request(review().replace(b'"data": ""', b'"data": [' + b"[]," * 600_000 + b"0]"))
    )
    answer = one_answer(connection)
    assert answer[0].startswith(b"HTTP/1.1 413 ")
    assert b"too many parts" in answer[1]


@pytest.fixture
def arrived(monkeypatch):
    """There is room for one large review. The event says that the server has read it."""
    sizes, event, measure_text = [], threading.Event(), review_route.measure_text

    def counting(piece):
        sizes.append(len(piece))
        if sum(sizes) >= 900_000:
            event.set()
        return measure_text(piece)

    monkeypatch.setattr(review_route, "MAX_BODIES_BYTES", 2_000_000)
    monkeypatch.setattr(review_route, "measure_text", counting)
    return event


def test_reviews_take_room_until_they_are_answered(arrived):
    with webhook(seconds=5) as started:
        first = started.raw()
        first.sendall(request(review("sleep-3", padding=900_000)))
        assert arrived.wait(10)
        assert started.ask("POST", "/validate", review(padding=900_000))[0] == 429
        assert b"held: sleep-3" in one_answer(first)[1]
        assert started.answer("payments")["allowed"] is False


def test_large_reviews_share_a_bounded_room(arrived):
    with webhook(seconds=5) as started:
        first = started.raw()
        first.sendall(request(review(padding=900_000))[:-1])
        assert arrived.wait(10)
        assert started.ask("POST", "/validate", review(padding=900_000))[0] == 429
        assert started.answer("payments")["allowed"] is False, "a small one needs no room"
        first.sendall(b"}")
        assert b"held: payments" in one_answer(first)[1]


def test_hoarded_connections_keep_nobody_out():
    with webhook(most=5) as started:
        first = started.raw()
        hoarded = [started.silent() for _ in range(20)]
        assert until_closed(first) == b""
        assert started.answer("payments")["allowed"] is False
        assert hoarded[0].recv(1) == b"", "the one that has been idle for longest"
        used = started.raw()
        for _ in range(10):
            used.sendall(request(review()))
            assert b"held: payments" in one_answer(used)[1]
            started.silent()


def test_tls_is_not_below_1_2_and_begun_only_once(shared):
    """A client of TLS 1.2 could else make us shake hands without end."""
    assert shared.web.context.minimum_version is ssl.TLSVersion.TLSv1_2
    assert shared.web.context.options & ssl.OP_NO_RENEGOTIATION


# --- its life


def test_certificates_change_without_a_failed_request(shared):
    kept = shared.raw()
    for pair in [shared.authority.issue(key()) for key in (rsa_key, ec_key, rsa_key)]:
        shared.serve(pair)
        assert serial(shared) == pair.serial
        kept.sendall(request(review()))
        assert b"held: payments" in one_answer(kept)[1]


def test_a_pair_that_does_not_fit_leaves_the_old_one_in_use(shared):
    good, other = (shared.authority.issue(ec_key()) for _ in range(2))
    shared.serve(good)
    for bad in (None, Issued(other.chain, good.key, good.authority, 0), Issued(b"", b"", b"", 0)):
        shared.serve(bad)
        assert serial(shared) == good.serial
        assert shared.ask("GET", "/readyz") == (200, "ok")


def serial(started):
    """Of the certificate that a new connection gets."""
    with started.raw() as connection:
        return x509.load_der_x509_certificate(
            connection.getpeercert(binary_form=True) or b""
        ).serial_number


def test_it_drains_at_sigterm_and_loses_no_review():
    started = Webhook(drain=0.5)
    started.serve(started.authority.issue(ec_key()))

    def ask_on():
        """As an API server does: over the connection that it has, until it is told to close
        that.
        """
        client, asked = started.client(), 0
        while not started.web.should_exit:
            try:
                client.request("POST", "/validate", review())
                assert b"held: payments" in client.getresponse().read()
            except ConnectionError:
                assert started.web.should_exit, "it was asked once more after the drain was over"
            asked += 1
        client.close()
        return asked

    def talk():
        try:
            kept, thinking = started.raw(), started.raw()
            kept.sendall(request(review()))
            assert b"connection: close" not in one_answer(kept)[0]
            os.kill(os.getpid(), signal.SIGTERM)
            thinking.sendall(request(review("sleep-0.7")))
            while started.ask("GET", "/readyz") != (503, "shutting down"):
                assert not started.web.should_exit
            kept.sendall(request(review()))
            head, body = one_answer(kept)
            assert b"connection: close" in head, "it is answered, and asked to come back elsewhere"
            assert b"held: payments" in body
            assert b"held: sleep-0.7" in one_answer(thinking)[1], (
                "what was being decided when the drain ended"
            )
        finally:
            started.close()

    with ThreadPoolExecutor() as pool:
        asking, talking = pool.submit(ask_on), pool.submit(talk)
        started.run()
        talking.result()
        assert asking.result() > 1, "it goes on while the process drains"
