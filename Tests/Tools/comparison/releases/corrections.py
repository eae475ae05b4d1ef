"""The wrong results of the previous release that this version corrects. Any other difference is a regression.

Empty the list after each release.
"""

import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from .results import Result

Relation = Callable[[Result, Result], bool]


@dataclass(frozen=True)
class Correction:
    reason: str
    # A pattern for the start of the request, and the relation between the release's result and today's.
    request: str
    relation: Relation
    # A pattern for an earlier request, without which the results would be equal.
    cause: str = ""
    # The data may differ from here on, so later replies can't be compared.
    diverges: bool = False


CORRECTIONS: list[Correction] = []


def correction(old: Result, new: Result, earlier: Sequence[Result]) -> Correction | None:
    for each in CORRECTIONS:
        if re.match(each.request, new.request, re.S) and each.relation(old, new):
            if not each.cause or any(re.match(each.cause, result.request) for result in earlier):
                return each
    return None
