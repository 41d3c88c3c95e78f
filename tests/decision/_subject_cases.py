"""Subjects of an AgentIdentity, with users that they match or do not match."""

from countersign.api.types import Subject, SubjectKind
from tests.support.objects import KIRO, build_account_subject, build_user_info

USER, GROUP = SubjectKind.USER, SubjectKind.GROUP


def build_user_subject(name, **fields):
    return Subject(USER, name, **fields)


def build_group_subject(name):
    return Subject(GROUP, name)


MATCHES = [
    (
        "an account by its full name",
        build_account_subject("agents", "kiro"),
        build_user_info(KIRO),
        True,
    ),
    (
        "an account of that name elsewhere",
        build_account_subject("agents", "kiro"),
        build_user_info("system:serviceaccount:other:kiro"),
        False,
    ),
    (
        "an account whose name goes on",
        build_account_subject("agents", "kiro"),
        build_user_info(KIRO + "2"),
        False,
    ),
    (
        "all accounts of a namespace",
        build_account_subject("agents", "*"),
        build_user_info("system:serviceaccount:agents:any"),
        True,
    ),
    (
        "not those of a namespace that begins alike",
        build_account_subject("agents", "*"),
        build_user_info("system:serviceaccount:agents2:any"),
        False,
    ),
    ("a user by name", build_user_subject("kiro"), build_user_info("kiro"), True),
    ("a user in other letters", build_user_subject("kiro"), build_user_info("Kiro"), True),
    (
        "a user in other letters than its glob",
        build_user_subject("Cursor-*@example.com"),
        build_user_info("cursor-7@Example.com"),
        True,
    ),
    (
        "a question mark takes a letter that has two in capitals",
        build_user_subject("kiro-?"),
        build_user_info("kiro-\u00df"),
        True,
    ),
    (
        "a group's name in other letters is another group",
        build_group_subject("ai"),
        build_user_info("x", "AI"),
        False,
    ),
    (
        "a glob is anchored at its end",
        build_user_subject("arn:*:kiro"),
        build_user_info("arn:aws:kiro/x"),
        False,
    ),
    (
        "a glob is anchored at its start",
        build_user_subject("kiro/*"),
        build_user_info("not-kiro/x"),
        False,
    ),
    (
        "a star takes anything, newlines too",
        build_user_subject("kiro/*"),
        build_user_info("kiro/a\nb"),
        True,
    ),
    ("a star takes nothing", build_user_subject("kiro/*"), build_user_info("kiro/"), True),
    ("a question mark takes one", build_user_subject("kiro-?"), build_user_info("kiro-7"), True),
    (
        "a question mark does not take none",
        build_user_subject("kiro-?"),
        build_user_info("kiro-"),
        False,
    ),
    ("a dot is a dot", build_user_subject("k.ro*"), build_user_info("kiro"), False),
    ("brackets are no class", build_user_subject("[k]iro*"), build_user_info("kiro"), False),
    ("a group", build_group_subject("ai-agents"), build_user_info("x", "ai-agents"), True),
    (
        "a group's name is no glob",
        build_group_subject("ai-*"),
        build_user_info("x", "ai-agents"),
        False,
    ),
    (
        "a user's name is no group",
        build_group_subject("ai-agents"),
        build_user_info("ai-agents"),
        False,
    ),
    (
        "all of the groups",
        build_user_subject("*", groups=("a", "b")),
        build_user_info("x", "a", "b", "c"),
        True,
    ),
    (
        "one of the groups is missing",
        build_user_subject("*", groups=("a", "b")),
        build_user_info("x", "a"),
        False,
    ),
    (
        "an extra value by glob",
        build_user_subject("x", extra={"s": ("k*",)}),
        build_user_info("x", s=("no", "kiro")),
        True,
    ),
    (
        "no extra value fits",
        build_user_subject("x", extra={"s": ("k*",)}),
        build_user_info("x", s=("no",)),
        False,
    ),
    (
        "the extra key is missing",
        build_user_subject("x", extra={"s": ("*",)}),
        build_user_info("x"),
        False,
    ),
    (
        "every extra key",
        build_user_subject("x", extra={"s": ("*",), "t": ("*",)}),
        build_user_info("x", s=("1",)),
        False,
    ),
    (
        "an account also by its group",
        build_account_subject("agents", "kiro"),
        build_user_info(KIRO, "any"),
        True,
    ),
]
