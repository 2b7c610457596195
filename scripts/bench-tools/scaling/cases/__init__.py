"""All cases. Each module ends with a table of its own, in which ten times each size is within the documented limits."""

from scaling.cases import (
    checks,
    compose,
    data,
    judges,
    library,
    nodes,
    pages,
    recordings,
)

CASES = [case for module in (data, nodes, recordings, judges, checks, compose, pages, library) for case in module.CASES]
