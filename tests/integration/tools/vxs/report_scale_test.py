"""Tests that a report derives each tree from the previous one: correctly, and at the cost of the change."""

import pathlib
import random
import resource
import tempfile
import unittest

from programs import run, run_vxs
from simulated_host import SimulatedHost
from wire_client import Type, WireClient

CHANGES = 1000


class ReportScaleTest(unittest.TestCase):
    def setUp(self):
        self.dir = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.file = self.dir / "report.tar.gz"

    def cost(self, siblings, change, *operands):
        """Returns the CPU time of a report on CHANGES commits, in a store with `siblings` VMs and named nodes."""
        setup = ["write /local/domain/1/name web"]
        for number in range(2, siblings):
            setup += [f"write /tool/d/child-{number} 0", f"write /local/domain/{number}/name vm{number}"]
        lines = [f"[20200101T00:00:00.000Z]  A1 {request}\n" for request in setup]
        lines += [f"[20200101T02:00:00.000Z]  A1 {change(number)}\n" for number in range(CHANGES)]
        history = pathlib.Path(tempfile.mkdtemp(dir=self.dir)) / "history.git"
        run_vxs("--utc", "ingest", "--output", history, "-", input="".join(lines))

        def cpu_seconds():
            return sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
        before = cpu_seconds()
        run_vxs("--trust-index", "-R", history, "report", *operands, "--since", "2020-01-01 01:00", "-o", self.file)
        seconds = cpu_seconds() - before
        self.assertGreaterEqual(len(run_vxs("-R", self.file, "--json", "log").stdout.splitlines()), CHANGES)
        return seconds

    def expect_independent_of_siblings(self, *arguments):
        small, large = self.cost(20, *arguments), self.cost(3000, *arguments)
        print(f"{self.id()}: {small:.2f} s, and {large:.2f} s with 150 times as many siblings")
        self.assertLess(large, 12 * small)

    def test_cost_of_changes_in_a_large_directory(self):
        requests = ["write /tool/d/new-{0} 1", "write /tool/d/child-2 {0}", "rm /tool/d/new-{0}",
                    "write /local/domain/2/data {0}"]
        self.expect_independent_of_siblings(lambda number: requests[number % 4].format(number // 4))

    def test_cost_of_one_vm_among_many(self):
        self.expect_independent_of_siblings(lambda number: f"write /local/domain/1/data {number}", "web")

    def test_kept_subtree_is_identical_in_every_commit(self):
        host, choices = self.enterContext(SimulatedHost()), random.Random(1)
        host.boot()
        other = self.enterContext(WireClient(host.run_dir / "socket"))

        def change(client, **options):
            path = "/tool/" + choices.choice(["a", "a/b", "a/b/c", "a-b", "d/7", "d/7/e", "d/107", "d/x", "d/x/y"])
            request = choices.choice([(Type.WRITE, path, choices.choice(["", "1", "2"])), (Type.RM, path),
                                      (Type.MKDIR, path), (Type.SET_PERMS, path, choices.choice(["n0", "r0"]))])
            client.call(*request, check=False, **options)

        for size in 0, 600, 0, 600:  # The larger directory has buckets.
            host.client.call(Type.RM, "/tool/d", check=False)
            host.create(("/tool/d", 0, 0, {f"n{number}": 1 for number in range(size)}))
            for _ in range(25):
                transaction = int(other.call(Type.TRANSACTION_START))
                for _ in range(2):
                    change(host.client)
                    change(other, transaction=transaction)
                other.call(Type.TRANSACTION_END, choices.choice("TTF"), transaction=transaction, check=False)
            host.sync()
        host.vxs("report", "--keep", "/tool", "-o", self.file)
        run("tar", "-xf", self.file, "-C", self.dir)

        def subtrees(history):
            """Returns the ID of /tool in each commit that has a record."""
            git = ["git", "-c", "safe.directory=*", "--git-dir", history]
            commits = run(*git, "rev-list", "--topo-order", "--grep=^Seq: ", "main", "failed").stdout.split()
            objects = run(*git, "cat-file", "--batch-check", input="".join(f"{id}:tool\n" for id in commits))
            return sorted(line for line in objects.stdout.splitlines() if not line.endswith("missing"))
        expected = subtrees(host.history)
        self.assertGreater(len(set(expected)), 100)
        self.assertEqual(subtrees(self.dir / "vxs-report/history.git"), expected)


if __name__ == "__main__":
    unittest.main()
