"""An oracle for the answers of vxs. See README.md.

usage: answers_test.py [EVENT...]
"""

import collections
import os
import random
import shutil
import sys

from life import EVENTS, Host, Life
from long_run import quick_or_full
from questions import Questions
from sources import Source

SEED = int(os.environ.get("VXS_SEED", 1))
QUESTIONS = int(os.environ.get("VXS_SIZE", quick_or_full(650, 2600)))
MAX_QUESTIONS_PER_LIFE = 5000
ROUNDS = 14  # the number of times that all events yield


def examine(life, questions, count):
    sources = [Source(life, "host")] * 2
    if life.is_recording:
        life.host.sync()
        clone = life.host.dir / "clone.git"
        shutil.rmtree(clone, ignore_errors=True)
        life.clone(clone)
        # The archive's timer misses some periods.
        if not life.archive.exists() or life.random.random() < 0.7:
            life.push_archive()
        sources = [Source(life, "host")] * 2 + [Source(life, "clone", clone), Source(life, "archive", life.archive)]
    for _ in range(count):
        questions.ask_any(questions.random.choice(sources))


def live(seed, count):
    with Host() as host:
        life = Life(host, random.Random(seed))
        questions = Questions(life, random.Random(seed))
        named = [each for name in sys.argv[1:] for each in EVENTS if each.__name__ == name]
        for event in named or life.random.sample(EVENTS, len(EVENTS)):
            print(f"seed {seed}: {event.__name__}", flush=True)
            questions.recent = len(life.steps) - 1
            for _ in event(life):
                examine(life, questions, -(-count // ROUNDS))
        life.promises.probe()
        host.sync()
        life.promises.check()
        return questions.counts


def main():
    counts, lives = collections.Counter(), -(-QUESTIONS // MAX_QUESTIONS_PER_LIFE)
    for number in range(lives):
        counts += live(SEED + number, QUESTIONS // lives)
    for name in sorted({name for name, _ in counts}):
        print(f"{name}: {counts[name, False]} true, {counts[name, True]} unknown")
        assert sys.argv[1:] or (counts[name, False] and (counts[name, True] or name == "log"))


if __name__ == "__main__":
    main()
