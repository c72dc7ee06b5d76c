# With ASan, this takes five minutes on an idle machine.
vxs_add_test(recordings
  COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/why_test.py
  RUNS vxs
  LABELS sanitize_long
  PROPERTIES TIMEOUT 3000)

vxs_add_test(recordings_boundary
  COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/boundary_test.py
  RUNS vxs)

vxs_add_test(recordings_durations
  COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/duration_test.py
  RUNS vxs)

vxs_add_test(recordings_ingest
  COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/ingest_test.py
  RUNS vxs)

vxs_add_test(recordings_excerpts
  COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/excerpt_test.py
  RUNS vxs)

vxs_add_test(recordings_report
  COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/report_test.py
  RUNS vxs)

vxs_add_test(recordings_hints
  COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/hints_test.py
  RUNS vxs)

vxs_add_test(recordings_causes
  COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/causes_test.py
  RUNS vxenstored vxs simulated_host)
