"""Shares work between processes, each of which can then measure its own CPU time."""

import multiprocessing
from collections.abc import Callable, Iterator, Sequence
from typing import Any


def in_parallel(make_worker: Callable[[int], Callable[[Any], Any]], jobs: int, requests: Sequence) -> Iterator:
    """Yields each request's result as soon as it is known, or raises its exception.

    Each process passes its number to `make_worker`, and one request at a time to the function that this returns.
    """
    context = multiprocessing.get_context("fork")
    taken, replies = context.Value("i"), context.Queue()

    def take() -> int:
        with taken.get_lock():
            taken.value += 1
            return taken.value - 1

    def serve(number: int) -> None:
        try:
            work = make_worker(number)
            while (index := take()) < len(requests):
                replies.put(work(requests[index]))
        except Exception as error:
            replies.put(error)

    for number in range(min(jobs, len(requests))):
        context.Process(target=serve, args=(number,), daemon=True).start()
    for _ in requests:
        if isinstance(reply := replies.get(), Exception):
            raise reply
        yield reply
