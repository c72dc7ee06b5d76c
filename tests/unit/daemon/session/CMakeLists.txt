vxs_test(session_test
  SOURCES
    area_test.cc
    damage_test.cc
    model_test.cc
    slot_test.cc
    stream_test.cc
  LINK vxs_test_session
  LABELS sanitize)
