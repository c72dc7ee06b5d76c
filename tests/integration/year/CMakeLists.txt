vxs_add_test(history_year
  PYTHON year_test.py
  RUNS simulated_host)
