# With ASan, this takes five minutes on an idle machine.
vxs_add_test(recordings
  PYTHON why_test.py
  RUNS vxs
  LABELS sanitize_long
  PROPERTIES TIMEOUT 3000)

vxs_add_test(recordings_boundary
  PYTHON boundary_test.py
  RUNS vxs)

vxs_add_test(recordings_durations
  PYTHON duration_test.py
  RUNS vxs)

vxs_add_test(recordings_ingest
  PYTHON ingest_test.py
  RUNS vxs)

vxs_add_test(recordings_excerpts
  PYTHON excerpt_test.py
  RUNS vxs)

vxs_add_test(recordings_report
  PYTHON report_test.py
  RUNS vxs)

vxs_add_test(recordings_hints
  PYTHON hints_test.py
  RUNS vxs)

vxs_add_test(recordings_causes
  PYTHON causes_test.py
  RUNS vxenstored vxs simulated_host)

vxs_add_test(recordings_announcements
  PYTHON announcement_test.py
  RUNS simulated_host)

vxs_add_test(recordings_quotas
  PYTHON quota_test.py
  RUNS simulated_host)

vxs_add_test(recordings_redaction
  PYTHON redaction_test.py
  RUNS vxs)
