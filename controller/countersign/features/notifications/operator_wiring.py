"""Adds the reconcilers that send notifications to the operator."""

from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Final

from countersign.cache.informer import path_of
from countersign.features.notifications.address_changes import AddressChanges
from countersign.features.notifications.apprise import ApprisePost
from countersign.features.notifications.change_requests import PeopleTold
from countersign.features.notifications.known_addresses import KnownAddresses
from countersign.features.notifications.outbox import Outbox
from countersign.features.notifications.signatures import SignaturesTold
from countersign.operator.context import OperatorContext
from countersign.operator.extension import OperatorExtension
from countersign.operator.protection.compile import CompiledGuards

_MESSAGES_AT_ONCE: Final = 4


def extend_operator(context: OperatorContext, _: CompiledGuards) -> OperatorExtension:
    senders = ThreadPoolExecutor(_MESSAGES_AT_ONCE, "notifications")
    post = ApprisePost()
    outbox = Outbox(post, senders, context.metrics)
    known = KnownAddresses(context.api, context.owner, namespace=context.settings.namespace)
    addresses = AddressChanges(
        context.clock,
        post,
        outbox,
        known,
        context.notices,
        context.metrics,
        folder=context.settings.notifications,
    )
    signatures = SignaturesTold(context.clock, context.statuses, outbox, lambda: addresses.book)
    context.watches.follow(path_of("approvals"), signatures.observe)
    told = PeopleTold(context.clock, context.statuses, outbox, lambda: addresses.book)
    context.watches.follow(path_of("changerequests"), told.observe)
    return OperatorExtension(
        after_requests=(addresses, signatures, told),
        notify=lambda topic, news: outbox.put(
            topic, news, addresses.book.all(), context.clock.now()
        ),
        close=partial(senders.shutdown, wait=False, cancel_futures=True),
    )
