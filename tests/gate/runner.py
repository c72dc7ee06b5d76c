"""Runs one suite."""

import os
import pathlib
import random
import re
import subprocess
import time

PASSED = "Passed"
# GoogleTest and unittest also succeed if their filter matches no test.
SKIPPED = re.compile(rb"(SKIP: )?missing (privilege|package): |\[=+\] 0 tests from |Ran 0 tests ")
PRELUDE = pathlib.Path(__file__).with_name("prelude.sh").read_text()


class Run:
    """A suite's script, which starts at once in the directory `source`, and writes to `log`.

    A soak gets a random seed unless one is given. The script is terminated if this process dies.
    """

    def __init__(self, suite, source, build, log_directory, size=None, seed=None):
        self.suite, self.size = suite, size or suite.size
        self.seed = seed or (random.randrange(1, 2**30) if suite.group == "soak" else 0)
        self.log = log_directory / f"{suite.name}-{time.strftime('%Y%m%d-%H%M%S')}.log"
        variables = {"VXS_BUILD_DIR": build, "VXS_SOURCE_DIR": source, "VXS_SIZE": self.size,
                     "VXS_SEED": self.seed, "VXS_QUICK": 0}
        environment = {name: str(value) for name, value in (os.environ | variables).items() if value != 0}
        limit = 45 + 4 * suite.minutes * max(1, self.size / (suite.size or 1))
        log_directory.mkdir(parents=True, exist_ok=True)
        self._start = time.monotonic()
        # With a pipe, a daemon that outlives a failed test would block the remaining suites.
        # timeout forwards SIGTERM to its process group.
        with self.log.open("wb") as output:
            self.process = subprocess.Popen(
                ["setpriv", "--pdeathsig", "TERM", "timeout", "--kill-after=15s", f"{limit}m",
                 "bash", "-c", PRELUDE + suite.script],
                cwd=source, env=environment, stdin=subprocess.DEVNULL, stdout=output, stderr=output)

    def finish(self):
        """Waits for the script. Returns the result, and the duration in minutes."""
        status = self.process.wait()
        result = {0: PASSED, 124: "Timed out"}.get(status, "Failed")
        with self.log.open("rb") as lines:
            if result == PASSED and any(map(SKIPPED.match, lines)):
                result = "Skipped tests"
        return result, (time.monotonic() - self._start) / 60
