# Tests the state that a restarted daemon finds in the session area. The kill test runs 200 kills;
# `tests/long rings` runs more.
vxs_library(vxs_session_area_support SOURCES support.cc LINK vxs_session_area)
vxs_test(daemon_session_test
  SOURCES area_test.cc stream_test.cc damage_test.cc model_test.cc slot_test.cc
  LINK vxs_session_area_support TIMEOUT 120)
vxs_test(daemon_session_kill_test
  SOURCES kill_test.cc echo.cc peer.cc
  LINK vxs_session_area_support TIMEOUT 300 LABELS crash)
vxs_test(daemon_session_step_test
  SOURCES step_test.cc
  LINK vxs_session_area_support TIMEOUT 600 LABELS crash)
