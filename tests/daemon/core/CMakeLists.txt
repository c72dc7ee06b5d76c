# In-process tests of the dispatcher, with no sockets, a fault-injecting journal and a fake clock.
vxs_test(daemon_core_test
  SOURCES guest_test.cc live_update_test.cc outbox_test.cc rebase_test.cc
    durability_test.cc
  LINK vxs_server vxs_test_support TIMEOUT 120)
