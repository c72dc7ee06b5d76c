# Domain lifecycle tests. The dispatcher runs against an in-memory hypervisor and rings, with a real
# journal for tests that involve a restart.
vxs_test(daemon_domains_test SOURCES session_test.cc introduce_test.cc destruction_test.cc adoption_test.cc restart_test.cc
             ordinal_test.cc node_index_test.cc record_size_test.cc LINK vxs_server
             vxs_test_support TIMEOUT 120)
