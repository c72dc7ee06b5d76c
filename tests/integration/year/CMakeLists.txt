vxs_add_test(history_year
  COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/year_test.py
  RUNS simulated_host)
