"""Checks that the default redaction rules change no value that a real host has written."""

import lzma
import re
import tempfile
import unittest

from programs import RECORDINGS, run, run_vxs


def read_nodes(stream):
    """Yields the path and value of each node in a `git fast-export` stream that is stored literally."""
    blobs, position = {}, 0
    pattern = re.compile(rb"^(?:mark (:\d+)\n)?data (\d+)\n|^M 100644 (:\d+) (\S+)\n", re.MULTILINE)
    while match := pattern.search(stream, position):
        position = match.end() + int(match[2] or 0)
        if match[2]:
            blobs[match[1]] = stream[match.end():position - 1]
        elif re.fullmatch(r"(/[\w@-]+)+", path := re.sub(r"/~[^/]*|/\.value$", "", "/" + match[4].decode())):
            yield path, blobs[match[3]]


class Redaction(unittest.TestCase):
    def find_redacted(self, text):
        """Returns the lines of Git objects that have a mask after `text` is ingested."""
        with tempfile.TemporaryDirectory() as directory:
            run_vxs("--config", "/dev/null", "ingest", "--output", f"{directory}/log.git", "-", input=text)
            objects = run("git", "--git-dir", f"{directory}/log.git", "cat-file", "--batch-all-objects", "--batch")
        return re.findall(r".*<redacted>.*", objects.stdout)

    def test_histories(self):
        nodes = {node for file in RECORDINGS.rglob("*.fast-export.xz")
                 for node in read_nodes(lzma.decompress(file.read_bytes())) if node[1]}
        values = sorted({value for _, value in nodes})
        self.assertGreater(len(values), 1000)
        # Below /vm, every form of credential counts.
        lines = [f'/vm/values/{number} = "' + "".join(f"\\x{byte:02x}" for byte in value) + '"\n'
                 for number, value in enumerate(values)]
        lines += [f'{path} = "x"\n' for path in sorted({re.sub(r"/\d+(?=/)", "/1", path) for path, _ in nodes})]
        control = '/vm/control = "rootpw\\x3dhunter2"\n'
        self.assertEqual(self.find_redacted("".join(lines) + control), ["rootpw=<redacted>"])

    def test_logs_and_dumps(self):
        for file in [*RECORDINGS.rglob("*.log.xz"), *RECORDINGS.rglob("*.fp.xz")]:
            with self.subTest(file):
                self.assertEqual(self.find_redacted(lzma.decompress(file.read_bytes()).decode()), [])


if __name__ == "__main__":
    unittest.main()
