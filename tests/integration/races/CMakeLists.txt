vxs_add_test(races_random
  COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/random_test.py
  RUNS vxenstored vxs
  LABELS sanitize_long)

vxs_add_test(races_recording
  COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/recording_test.py
  RUNS vxs
  LABELS sanitize_long)

vxs_add_test(races_refusals
  COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/refusals_test.py
  RUNS vxenstored vxs
  LABELS sanitize_long)

vxs_add_test(races_same_name
  COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/same_name_test.py
  RUNS vxenstored vxs
  LABELS sanitize_long)

vxs_add_test(races_plain
  COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/plain_test.py
  RUNS vxenstored vxs
  LABELS sanitize_long)

vxs_add_test(races_guests
  COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/guests_test.py
  RUNS vxenstored vxs simulated_host
  LABELS sanitize_long)
