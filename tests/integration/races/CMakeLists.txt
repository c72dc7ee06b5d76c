vxs_add_test(races_random
  PYTHON random_test.py
  RUNS vxenstored vxs
  LABELS sanitize_long)

vxs_add_test(races_recording
  PYTHON recording_test.py
  RUNS vxs
  LABELS sanitize_long)

vxs_add_test(races_refusals
  PYTHON refusals_test.py
  RUNS vxenstored vxs
  LABELS sanitize_long)

vxs_add_test(races_same_name
  PYTHON same_name_test.py
  RUNS vxenstored vxs
  LABELS sanitize_long)

vxs_add_test(races_plain
  PYTHON plain_test.py
  RUNS vxenstored vxs
  LABELS sanitize_long)

vxs_add_test(races_guests
  PYTHON guests_test.py
  RUNS vxenstored vxs simulated_host
  LABELS sanitize_long)
