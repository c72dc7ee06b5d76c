"""Tests `vxs --repository X web` on a machine that has no daemon and no runtime directory."""

import json
import pathlib
import re
import shlex
import subprocess
import tempfile
import unittest
import urllib.error
import urllib.request

from programs import ENVIRONMENT, VXS, Background, run_vxs


def get(url, token):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    request = urllib.request.Request(url, headers={"Authorization": f"Bearer {token}"})
    try:
        response = opener.open(request)
    except urllib.error.HTTPError as error:
        if error.code != 404:  # an empty result
            raise
        response = error
    with response:
        return [json.loads(line) for line in response]


class OfflineWebTest(unittest.TestCase):
    def setUp(self):
        directory = self.enterContext(tempfile.TemporaryDirectory())
        self.environment = ENVIRONMENT | {"XENSTORED_RUNDIR": f"{directory}/absent/xenstored"}
        output = run_vxs("ingest", "-", "-o", f"{directory}/saved.git", env=self.environment,
                         input='/local/domain/1/name = "web1"\n/local/domain/1/domid = "1"\n').stdout
        self.arguments = shlex.split(re.search(r"vxs (.* web)$", output, re.M)[1])

    def serve(self):
        """Runs the command that `vxs ingest` suggested. Returns the origin and the token."""
        server = self.enterContext(Background(
            VXS, *self.arguments, env=self.environment, stdout=subprocess.PIPE, text=True))
        for line in server.stdout:
            # copy=1 makes the page show "Saved history" instead of the daemon's health.
            if url := re.search(r"(http://localhost:\d+)/#.*&copy=1&token=(\w+)", line):
                return url.groups()
        raise AssertionError("vxs web printed no URL")

    def test_queries_do_not_mention_the_daemon(self):
        origin, token = self.serve()
        self.assertEqual(get(f"{origin}/api/vms", token)[0]["vm"], "web1")
        for query in ("vms", "why?vm=web1", "log", "top"):
            for row in get(f"{origin}/api/{query}", token):
                self.assertNotRegex(row.get("error", "") + row.get("note", ""), "daemon|socket")

    def test_private_instance_uses_a_port(self):
        state = pathlib.Path(self.environment["XENSTORED_RUNDIR"], "state")
        state.mkdir(parents=True)
        pathlib.Path(self.arguments[1]).rename(state / "history.git")
        with Background(VXS, "--json", "web", env=self.environment, stdout=subprocess.PIPE) as server:
            line = server.stdout.readline()
        self.assertRegex(json.loads(line)["ssh_command"], r"-L (\d+):localhost:\1 ")

    def test_two_servers_have_their_own_ports_and_tokens(self):
        (first, token), (second, _) = self.serve(), self.serve()
        self.assertTrue(get(f"{first}/api/vms", token))
        with self.assertRaisesRegex(urllib.error.HTTPError, "401"):
            get(f"{second}/api/vms", token)


if __name__ == "__main__":
    unittest.main()
