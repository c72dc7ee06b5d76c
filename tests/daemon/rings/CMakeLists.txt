# The ring transport with the real dispatcher, against an in-memory hypervisor and guests.
vxs_test(daemon_rings_test
  SOURCES flow_test.cc hostile_test.cc ring_test.cc
  LINK vxs_transport vxs_session_area_support vxs_test_support TIMEOUT 120)

# Ring state in the session area, across daemon crashes.
vxs_test(daemon_preserved_rings_test
  SOURCES host_ring_test.cc identity_test.cc preserved_ring_test.cc saved_rings_test.cc session_test.cc
    slots_test.cc waiting_ring_test.cc
  LINK vxs_transport vxs_session_area_support vxs_test_support TIMEOUT 300)
vxs_test(daemon_preserved_rings_step_test
  SOURCES single_step_test.cc
  LINK vxs_transport vxs_session_area_support vxs_test_support TIMEOUT 600 LABELS crash)

# Checks watch event delivery against a reference model.
vxs_test(daemon_event_model_test
  SOURCES event_model_test.cc
  LINK vxs_transport vxs_session_area_support vxs_test_support TIMEOUT 300)
