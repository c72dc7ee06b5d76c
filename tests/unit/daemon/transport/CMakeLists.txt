# The transports with the real server, against an in-memory hypervisor and guests.
vxs_test(transport_test
  SOURCES
    flow_test.cc
    host_ring_test.cc
    hostile_test.cc
    identity_test.cc
    interrupted_test.cc
    ring_test.cc
    saved_rings_test.cc
    session_test.cc
    slots_test.cc
    socket_test.cc
    waiting_ring_test.cc
  LINK vxs_journal vxs_transport vxs_test_session vxs_test_support
  LABELS sanitize threads
  TSAN_ONLY *Hostile*)
