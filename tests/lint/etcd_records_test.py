#!/usr/bin/python3
"""Checks that the set-up program leaves the pool's keys in etcd to vxenstored-replicate."""

import ast
import pathlib
import unittest

SETUP = pathlib.Path(__file__).resolve().parents[2] / "replication/setup/pool_setup"
KEY_COMMANDS = {"get", "put", "del", "txn", "watch"}
PROBE = "/vxs/"  # no such key exists; reading it tests the quorum and the permissions


def violations(source, has_own_keys=False):
    """Returns the lines that name one of the pool's keys, or that access any key with etcdctl."""
    nodes, lines, probes = list(ast.walk(ast.parse(source))), set(), set()
    for call in (node for node in nodes if isinstance(node, ast.Call)):
        words = [argument.value if isinstance(argument, ast.Constant) else None for argument in call.args]
        if words[:2] == ["get", PROBE] and not {"--prefix", "--from-key"} & set(words):
            probes.add(call.args[1])
        elif not has_own_keys and KEY_COMMANDS & set(words[:2]) and words[0] not in ("role", "user"):
            lines.add(call.lineno)
    return sorted(lines | {node.lineno for node in nodes
                           if isinstance(node, ast.Constant) and PROBE in str(node.value) and node not in probes})


class EtcdRecords(unittest.TestCase):
    def test_setup_accesses_only_its_own_keys(self):
        self.assertTrue(paths := list(SETUP.rglob("*.py")))
        for path in paths:
            self.assertEqual(violations(path.read_text(), path.name == "invitations.py"), [],
                             f"{path}: add an action to replication/app/records_command.cc instead")

    def test_violations_are_found(self):
        for source in ('KEY = "/vxs/lock/epoch"', 'f"/vxs/{kind}/"', 'etcd.call("put", key, value)',
                       'etcd.call("get", "/vxs/", "--prefix")', 'run("etcdctl", "del", key)'):
            self.assertEqual(violations(source), [1], source)


if __name__ == "__main__":
    unittest.main()
