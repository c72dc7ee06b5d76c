vxs_add_test(prometheus_alert
  PYTHON alert_test.py
  RUNS simulated_host)
