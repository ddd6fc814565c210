"""Failures that no stall of the machine explains, so the test runner gives them no second try."""

from collections.abc import Iterator
from contextlib import contextmanager


class Violation(AssertionError):  # noqa: N818
    """A lost write, two holders under quorum, a crash, or an access that was wrongly granted. A timeout is never one."""


@contextmanager
def invariant() -> Iterator[None]:
    """Turns a failed `assert` of the block into a Violation. Errors of functions that the block calls, such as timeouts, stay."""
    try:
        yield
    except AssertionError as error:
        # The traceback has this generator's frame, then the block's.
        block = error.__traceback__ and error.__traceback__.tb_next
        if block is None or block.tb_next is not None:
            raise
        raise Violation(*error.args).with_traceback(block) from None


def is_violation(error: BaseException | None) -> bool:
    """Also true for an error of the clean-up that has replaced a Violation."""
    while error is not None and not isinstance(error, Violation):
        error = error.__context__
    return error is not None
