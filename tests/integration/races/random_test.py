#!/usr/bin/python3
"""Compares the history of random concurrent clients with their own record. See README.md."""

import collections
import os
import random
import re
import shutil
import time
import unittest

from clients import PATHS, TOP, Workload
from history import HistoryTest, seqs
from model import ABSENT, READS, Node, difference, is_within
from programs import Daemon

SEED = int(os.environ.get("VXS_SEED", 1))
ROUNDS = int(os.environ.get("VXS_SIZE", 1))
STEPS = 400  # Too few for the backlog at which the daemon squashes commits.
SAMPLES = 3
# After 5 s the daemon rebases a transaction, and no longer infers a retry. The model does neither.
MAX_SECONDS = 4


def parse_changes(changes):
    """Omits nodes that were recreated as they were, because the model has no identity for a node."""
    return difference(*({each["path"]: Node(each[f"{side}_value"], each[f"{side}_permissions"]) for each in changes}
                        for side in ("old", "new")))


def clients_and_paths(watches):
    return {(each["client"], each["path"]) for each in watches}


class RandomTest(HistoryTest):
    def run_clients(self, seed):
        """Returns the clients' records, or None if the machine stalled."""
        self.directory.chmod(0o755)  # A daemon that root starts changes its user.
        run_dir = self.directory / "run"
        shutil.rmtree(run_dir, ignore_errors=True)
        run_dir.mkdir()
        self.repository = run_dir / "state/history.git"
        with Daemon(run_dir) as daemon:
            workload = Workload(daemon.socket, random.Random(seed))
            deadline = time.monotonic() + MAX_SECONDS
            try:
                workload.run(STEPS)
            except AssertionError:
                if time.monotonic() < deadline:
                    raise
            return workload.records if time.monotonic() < deadline else None

    def test_history_agrees_with_the_clients(self):
        self.seen = collections.Counter()
        for seed in range(SEED, SEED + ROUNDS):
            with self.subTest(seed=seed):
                records = self.run_clients(seed) or self.run_clients(seed) or self.run_clients(seed)
                self.assertTrue(records, "the machine is too slow")
                self.check_history(records, random.Random(seed))
        print(dict(self.seen))
        if "VXS_SEED" not in os.environ:
            self.assertEqual(set(+self.seen), {"committed", "conflict", "aborted", "disconnected", "unchanged",
                                               "merge", "retry", "lost update", "watch"})

    def check_history(self, records, generator):
        log = self.vxs("log", "--graph")
        entries = [entry for entry in reversed(log) if entry["client"] != "daemon"]
        self.assertEqual([(each["client"], (each["transaction"] or {}).get("outcome", "committed"))
                          for each in entries], [(each.client, each.outcome) for each in records])
        for record, entry in zip(records, entries):
            record.seq = entry["seq"]
        for record, entry in zip(records, entries):
            with self.subTest(record=record):
                self.check_record(record, entry)
        commits = [record for record in records if record.tree]
        self.check_filters(records, entries)
        self.check_git_graph(records)
        self.check_authors_are_accepted(log)
        for commit in generator.sample(commits, SAMPLES):
            self.check_state(commit, generator.choice(commits))
        for entry in generator.sample(entries, SAMPLES):
            self.check_revisions_are_accepted(log, entry)

    def check_record(self, record, entry):
        [shown] = self.vxs("show", record.seq)
        self.assertEqual({key: shown[key] for key in entry if entry[key]},
                         {key: entry[key] for key in entry if entry[key]})
        self.seen.update({record.outcome: 1, "watch": len(record.fired or ())})
        if record.tree:
            self.assertEqual(parse_changes(shown["changes"]), record.changes())
            self.assertEqual(shown["watches"]["coverage"], "complete")
            self.assertEqual(clients_and_paths(shown["watches"]["matches"]), record.fired)
        self.assertEqual(bool(shown["transaction"]), bool(record.start))
        if record.start:
            self.check_transaction(record, shown["transaction"], shown["details"])
        if record.start and record.tree:
            self.check_overwrites(record, shown["transaction"])
        if record.outcome == "conflict":
            request, causes = record.conflict()
            found = shown["conflicts_with"]
            self.assertEqual((found["request"], found["path"]),
                             ({"perms": "SET_PERMS", "get-perms": "GET_PERMS"}.get(request.op, request.op.upper()),
                              request.path))
            self.assertIn((found["seq"], found["client"]), [(each.seq, each.client) for each in causes],
                          (request, list(record.ancestors(record.start))))

    def check_transaction(self, record, transaction, details):
        attempts = [each.seq for each in record.attempts()]
        is_merge = bool(record.tree) and record.start is not record.parent
        self.seen.update(merge=is_merge, retry=bool(record.retry_of))
        self.assertEqual((transaction["start_seq"], transaction["is_merge"]), (record.start.seq, is_merge))
        self.assertEqual([transaction[key] for key in ("first_attempt_seq", "retry_of_seq", "attempt")],
                         [attempts[0], attempts[-2], len(attempts)] if record.retry_of else [None] * 3)
        if record.retry_of:
            self.assertEqual(seqs(details["attempts"])[:len(attempts)], attempts)
        self.assertEqual(
            [(step["op"].replace("_", "-"), step["path"], step["error"] or (step["value"] or "").strip('"'))
             for step in details["steps"]],
            [(op, path, reply.replace(" ", ",") if op in READS or reply != "OK" else data)
             for (op, path, data), reply in zip(record.requests, record.replies)])

    def check_overwrites(self, record, transaction):
        found = {(each["seq"], each["client"], each["path"]) for each in transaction["overwrites"]}
        replaced = list(record.replaced())
        context = (found, list(record.ancestors(record.start)))
        self.assertFalse(transaction["overwrites_truncated"], context)
        self.assertLessEqual(found, {(commit.seq, commit.client, path) for commit, path, _ in replaced}, context)
        for commit, path, is_lost in replaced:
            self.seen["lost update"] += is_lost
            is_listed = any(seq == commit.seq and is_within(path, top) for seq, _, top in found)
            self.assertTrue(is_listed or not is_lost, (commit.seq, path, context))

    def check_filters(self, records, entries):
        def selected(*arguments):
            return set(seqs(self.vxs("log", *arguments)))

        self.assertEqual(selected(TOP), {each.seq for each in records if each.tree})
        self.assertEqual(selected("--failed"), {each.seq for each in records if not each.tree})
        self.assertEqual(selected("--transactions"), {each.seq for each in records if each.start})
        self.assertEqual(selected("--overwrites"),
                         {each["seq"] for each in entries if (each["transaction"] or {}).get("overwrites")})
        for path in PATHS:
            changes = {each.seq: each.changes().get(path) for each in records if each.tree}
            self.assertLessEqual({seq for seq, change in changes.items() if change}, selected(path), path)
            self.assertLessEqual({seq for seq, change in changes.items() if change and change[1] == ABSENT},
                                 selected("--op", "rm", path), path)
        self.assertEqual(+collections.Counter({each["path"]: each["conflict_count"]
                                               for each in self.vxs("top", "conflicts")}),
                         collections.Counter(each.conflict()[0].path for each in records if each.outcome == "conflict"))

    def check_git_graph(self, records):
        """A merged or failed transaction must branch off at its start."""
        self.git("fsck", "--strict", "--no-progress")
        lines = self.git("log", "--all", "--format=%H|%P|%an|%(trailers:key=Seq,valueonly,separator=)").splitlines()
        rows = [line.split("|") for line in lines]
        seq_of = {commit: int(seq or 0) for commit, _, _, seq in rows}
        found = {(seq_of[commit], author, *map(seq_of.get, parents.split()))
                 for commit, parents, author, _ in rows if author != "vxenstored" and seq_of[commit] > records[0].seq}
        expected = set()
        for record in records[1:]:
            author = record.client.split("[")[0]
            expected.add((record.seq, author, (record.start or record.parent).seq))
            if record.tree and record.start not in (None, record.parent):
                expected.add((record.seq, author, record.parent.seq, record.seq))
        self.assertEqual(found, expected)

    def check_state(self, commit, other):
        """Checks diff, blame, watches and Git's tree at one commit."""
        self.assertEqual(parse_changes(self.vxs("diff", other.seq, commit.seq)), difference(other.tree, commit.tree))
        self.assertEqual(clients_and_paths(self.vxs("watches", "--at", commit.seq)), commit.watches)

        def last_change(path, field):
            return next(each.seq for each in (commit, *commit.ancestors())
                        if each.removes(path) or each.parent.tree.get(path, ABSENT)[field] != each.tree[path][field])

        nodes = {path: node for path, node in commit.tree.items() if path != "/"}
        self.assertEqual({each["path"]: (each["value"], each["permissions"], each["seq"], each["permissions_seq"])
                          for each in self.vxs("blame", TOP, "--at", commit.seq)},
                         {path: (*node, last_change(path, 0), last_change(path, 1)) for path, node in nodes.items()})
        git_id = self.git("rev-list", "--first-parent", f"--grep=^Seq: {commit.seq}$", "main").strip()
        files = re.findall(r"^\w+:([\w/]+?)(?:/\.value)?:(.+)$", self.git("grep", "", git_id, "--", TOP[1:]),
                           re.MULTILINE)
        self.assertEqual(dict(files), {path[1:]: node.value for path, node in nodes.items() if node.value})


if __name__ == "__main__":
    unittest.main()
