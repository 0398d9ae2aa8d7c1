"""Filler for values. It is the same in every run, and compresses to about a quarter."""

import functools
import random

generator = random.Random(1)


@functools.cache
def build_corpus() -> bytes:
    words = [generator.randbytes(4).hex().encode() for _ in range(2000)]
    return b" ".join(generator.choices(words, k=2_000_000))


def pick_text(length: int) -> bytes:
    corpus = build_corpus()
    start = generator.randrange(len(corpus) - length)
    return corpus[start : start + length]
