vxs_test(transport_integration_test
  SOURCES
    event_model_test.cc
    preserved_ring_test.cc
  LINK vxs_journal vxs_transport vxs_test_session vxs_test_support
  LABELS sanitize
  SANITIZERS_SKIP */EventModel.* */PreservedRingCrash.*)
