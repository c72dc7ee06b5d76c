#Life and death of domains : the dispatcher over a hypervisor and rings made of values, and a real
#journal where restarts matter.
vxs_test(daemon_domains_test SOURCES session_test.cc introduce_test.cc death_test.cc known_again_test.cc restart_test.cc
             ordinal_test.cc node_index_test.cc record_size_test.cc LINK vxs_server
             vxs_test_support TIMEOUT 120)
