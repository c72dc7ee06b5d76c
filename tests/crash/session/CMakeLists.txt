# Tests the state that a restarted daemon finds in the session area. The kill test runs 200 kills;
# `tests/long kills` runs more.
vxs_test(session_crash_test
  SOURCES
    echo.cc
    kill_test.cc
    peer.cc
    step_test.cc
  LINK vxs_test_session
  LABELS sanitize_long
  SANITIZERS_SKIP SessionSingleStep.*)
