"""Subjects of an AgentIdentity, with users that they match or do not match."""

from countersign.api.types import Subject, SubjectKind
from tests.support.objects import KIRO, account, user

USER, GROUP = SubjectKind.USER, SubjectKind.GROUP


def named(name, **fields):
    return Subject(USER, name, **fields)


def group(name):
    return Subject(GROUP, name)


MATCHES = [
    ("an account by its full name", account("agents", "kiro"), user(KIRO), True),
    (
        "an account of that name elsewhere",
        account("agents", "kiro"),
        user("system:serviceaccount:other:kiro"),
        False,
    ),
    ("an account whose name goes on", account("agents", "kiro"), user(KIRO + "2"), False),
    (
        "all accounts of a namespace",
        account("agents", "*"),
        user("system:serviceaccount:agents:any"),
        True,
    ),
    (
        "not those of a namespace that begins alike",
        account("agents", "*"),
        user("system:serviceaccount:agents2:any"),
        False,
    ),
    ("a user by name", named("kiro"), user("kiro"), True),
    ("a user in other letters", named("kiro"), user("Kiro"), True),
    (
        "a user in other letters than its glob",
        named("Cursor-*@example.com"),
        user("cursor-7@Example.com"),
        True,
    ),
    (
        "a question mark takes a letter that has two in capitals",
        named("kiro-?"),
        user("kiro-\u00df"),
        True,
    ),
    ("a group's name in other letters is another group", group("ai"), user("x", "AI"), False),
    ("a glob is anchored at its end", named("arn:*:kiro"), user("arn:aws:kiro/x"), False),
    ("a glob is anchored at its start", named("kiro/*"), user("not-kiro/x"), False),
    ("a star takes anything, newlines too", named("kiro/*"), user("kiro/a\nb"), True),
    ("a star takes nothing", named("kiro/*"), user("kiro/"), True),
    ("a question mark takes one", named("kiro-?"), user("kiro-7"), True),
    ("a question mark does not take none", named("kiro-?"), user("kiro-"), False),
    ("a dot is a dot", named("k.ro*"), user("kiro"), False),
    ("brackets are no class", named("[k]iro*"), user("kiro"), False),
    ("a group", group("ai-agents"), user("x", "ai-agents"), True),
    ("a group's name is no glob", group("ai-*"), user("x", "ai-agents"), False),
    ("a user's name is no group", group("ai-agents"), user("ai-agents"), False),
    ("all of the groups", named("*", groups=("a", "b")), user("x", "a", "b", "c"), True),
    ("one of the groups is missing", named("*", groups=("a", "b")), user("x", "a"), False),
    ("an extra value by glob", named("x", extra={"s": ("k*",)}), user("x", s=("no", "kiro")), True),
    ("no extra value fits", named("x", extra={"s": ("k*",)}), user("x", s=("no",)), False),
    ("the extra key is missing", named("x", extra={"s": ("*",)}), user("x"), False),
    ("every extra key", named("x", extra={"s": ("*",), "t": ("*",)}), user("x", s=("1",)), False),
    ("an account also by its group", account("agents", "kiro"), user(KIRO, "any"), True),
]
