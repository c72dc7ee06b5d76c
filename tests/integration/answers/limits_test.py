"""The exit statuses of the commands that the oracle does not ask, while the history lacks the present."""

import random
import unittest

from life import Host, Life
from programs import json_lines
from simulated_host import DAY, DISK_SIZE
from wire_client import Type


class Limits(unittest.TestCase):
    def setUp(self):
        self.host = self.enterContext(Host())
        self.life = Life(self.host, random.Random(1))

    def statuses(self, *commands):
        return {command: self.host.vxs(*command.split(), check=False).returncode for command in commands}

    def expect(self, statuses):
        self.assertEqual(self.statuses(*statuses), statuses)

    def test_suspended_history(self):
        ended, failed, running = self.life.start_vm(), self.life.start_vm(fails=True), self.life.start_vm()
        seq = self.life.steps[-1].seq
        self.life.destroy_vm(ended)
        self.life.suspend()
        self.life.write()
        self.expect({"why": 1, f"why dom{failed.domid}": 1, f"why dom{running.domid}": 5, f"why dom{ended.domid}": 5,
                     f"why dom{ended.domid}@{seq}": 0, f"why dom{running.domid} --at {seq}": 0,
                     "vms --names": 5, "watches": 5, f"diff --starts dom{running.domid} dom{failed.domid}": 5,
                     "read /absent": 5, f"read /absent --at {seq}": 1, "log": 0, "show HEAD": 0, "top paths": 0,
                     "metrics": 0, "status --history": 0, "fsck": 0, f"report -o {self.host.dir}/report": 0,
                     f"export {self.host.dir}/stream": 0})
        result = self.host.vxs("--json", "why", f"dom{running.domid}", check=False)
        diagnosis, unknown = json_lines(result)
        self.assertEqual((diagnosis["verdict"], unknown["cause"]), ("unknown", "present"))
        self.assertRegex(result.stderr, "suspended.*\nhint: ")

    def test_stopped_daemon(self):
        self.host.shut_down()
        self.expect({"why": 5, "ls /life": 5, f"--state-dir {self.host.state} ls /life": 5,
                     f"-R {self.host.history} ls /life": 5, f"ls /life --at {self.life.steps[-1].seq}": 0, "log": 0})
        self.assertNotIn("No problems", self.host.vxs("why", check=False).stdout)
        saved = self.host.state.rename(self.host.dir / "saved")
        self.expect({f"--state-dir {saved} ls /life": 0, f"-R {saved}/history.git why": 0,
                     f"-R {saved}/history.git ls /life --at 2099-01-01": 5})

    def test_time_between_a_stop_and_a_boot(self):
        def reboot():
            self.host.shut_down()
            self.host.advance(DAY)
            time = f"@{self.host.now() / 1e6:.6f}"
            self.life.boot()
            return time

        guest = self.life.start_vm()
        seq, time = self.life.steps[-1].seq, reboot()
        self.expect({f"why dom{guest.domid} --at {time}": 5, f"vms --at {time}": 5, f"vms --at {seq}": 0})
        self.life.destroy_vm(self.life.start_vm())
        self.expect({f"vms --at {reboot()}": 0})

    def test_vm_that_may_have_ended_before_a_reboot(self):
        def start_vm():
            guest = self.life.start_vm()
            name = self.life.vms[guest.domid].name
            return guest, name, [f"why {name}", f"why dom{guest.domid}", f"why {name}@{self.life.steps[-1].seq}"]

        # It survives a gap, and then runs until a clean shutdown.
        _, _, questions = start_vm()
        self.life.suspend()
        self.host.discard_journal()
        self.life.resume()
        self.host.shut_down()
        self.life.boot()
        self.expect(dict.fromkeys(questions, 0))

        for stop in self.host.shut_down, self.host.cut_power:
            failed = self.life.start_vm(fails=True)
            guest, name, questions = start_vm()
            self.life.suspend()
            self.life.destroy_vm(guest)
            self.host.start_vm(name, connects=False)
            self.host.discard_journal()
            stop()
            self.host.set_free_space(DISK_SIZE)
            self.life.boot()
            self.expect(dict.fromkeys(questions, 5) | {f"why dom{failed.domid}": 1})
        self.assertIn("may have ended before the reboot", self.host.vxs("why", name, check=False).stderr)

    def test_future(self):
        self.expect({"why --since 2099-01-01": 2, "ls / --at 2099-01-01": 5, "log --until 2099-01-01": 0})

    def test_restore_refuses_a_moment_in_a_gap(self):
        self.life.write("/life/node")
        self.life.suspend()
        self.life.write("/life/node")
        time = f"@{self.host.now() / 1e6:.6f}"
        self.host.discard_journal()
        self.life.resume()
        value = self.host.client.call(Type.READ, "/life/node")
        self.expect({f"restore /life/node --at {time} --apply": 5})
        self.assertEqual(self.host.client.call(Type.READ, "/life/node"), value)
        self.expect({f"restore /life/node --at {time} --apply --force": 0})
        self.assertNotEqual(self.host.client.call(Type.READ, "/life/node"), value)


if __name__ == "__main__":
    unittest.main()
