"""Checks that no revision of a recording gives a negative duration."""

import json
import os
import unittest

import why_test
from programs import RECORDINGS

STRIDE = int(os.environ.get("VXS_STRIDE", 151))
NEGATIVE = r'[ +]-[\d.]+ (ms|s|min|h|d)\b|": ?-\d'
# Text shows a negative duration as zero. Only a trace log, which has whole seconds, has real zeros.
CLAMPED = r"|(ran for|running for|stopped|gave up after) 0\.0 ms"


class DurationTest(unittest.TestCase):
    setUp, vxs, load = why_test.RecordingsTest.setUp, why_test.RecordingsTest.vxs, why_test.RecordingsTest.load

    def test_no_duration_is_negative(self):
        for path in sorted(RECORDINGS.glob("*/*.xz")):
            self.load(path)
            pattern = NEGATIVE if path.parent.name.startswith("xenstored") else NEGATIVE + CLAMPED
            head = json.loads(self.vxs("--json", "show", "HEAD").stdout.splitlines()[0])["seq"]
            self.assertNotRegex(self.vxs("--json", "vms").stdout, pattern)
            for seq in range(head, 0, -STRIDE):
                with self.subTest(str(path), seq=seq):
                    result = self.vxs("--json", "why", "--at", str(seq))
                    self.assertIn(result.returncode, why_test.EXIT_STATUS.values(), result.stderr)
                    self.assertNotRegex(result.stdout, pattern)


if __name__ == "__main__":
    unittest.main()
