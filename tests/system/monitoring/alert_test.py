"""Runs a real Prometheus with the shipped rules against the exporter of a simulated host."""

import http.client
import json
import sys
import unittest

from programs import SOURCE, VXS, Background, free_port, run, wait_until
from simulated_host import SimulatedHost

PROMETHEUS = SOURCE / "tools/dev/promtool", "--server"


class AlertTest(unittest.TestCase):
    def setUp(self):
        host = self.host = self.enterContext(SimulatedHost())
        host.boot()
        host.sync()
        exporter, self.port = f"127.0.0.1:{free_port()}", free_port()
        self.enterContext(Background(VXS, *host.options, "metrics", "--listen", exporter, env=host.environment))
        # JSON is YAML. A scrape may last as long as the interval, so leave time for a busy machine.
        (host.dir / "prometheus.yml").write_text(json.dumps({
            "global": {"scrape_interval": "3s", "evaluation_interval": "500ms"},
            "rule_files": [str(SOURCE / "tools/monitoring/alerts.yml")],
            "scrape_configs": [{"job_name": "vxenstored", "static_configs": [{"targets": [exporter]}]}]}))
        self.enterContext(Background(*PROMETHEUS, "--config.file", host.dir / "prometheus.yml", "--log.level", "warn",
                                     "--storage.tsdb.path", host.dir / "series",
                                     "--web.listen-address", f"127.0.0.1:{self.port}"))

    def query(self, expression):
        """Returns the labels of each series. There are none until Prometheus is ready."""
        connection = http.client.HTTPConnection("127.0.0.1", self.port)
        try:
            connection.request("GET", f"/api/v1/query?query={expression}")
            response = connection.getresponse()
            return [each["metric"] for each in json.load(response)["data"]["result"]] if response.status == 200 else []
        except ConnectionError:
            return []
        finally:
            connection.close()

    def firing(self):
        return [(labels["name"], labels["kind"], labels["severity"])
                for labels in self.query('ALERTS{alertname="XenstoreVmFailed",alertstate="firing"}')]

    def test_failed_start_fires_the_alert_and_a_good_start_clears_it(self):
        mail, web = (("mail", "hotplug_error", "warning"), ("web", "hotplug_error", "warning"))
        self.host.start_vm("healthy")
        self.host.fail_start("mail")
        self.host.fail_start("web")
        wait_until(lambda: sorted(self.firing()) == [mail, web], "the alert fires for both VMs")
        self.host.start_vm("mail")
        # A failed scrape would clear both alerts.
        wait_until(lambda: self.firing() == [web], "the alert has ended for the restarted VM")


if __name__ == "__main__":
    if run(*PROMETHEUS, "--version", check=False).returncode != 0:
        print("SKIP: missing package: prometheus (tools/dev/promtool --download)")
        sys.exit(77)
    unittest.main()
