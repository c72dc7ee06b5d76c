# Attacks by malicious guests and their effect on other clients. See
# docs/internals/security-tests.md.
vxs_test(abuse_test
  SOURCES backend_test.cc fixture.cc flood_test.cc history_test.cc lifecycle_test.cc quota_test.cc rings_test.cc requests.cc
  LINK vxs_crash_support vxs_guest_modes vxs_test_support GTest::gmock
  TIMEOUT 300 PARTS 4)
add_dependencies(abuse_test fakexen vxenstored vxs)
# Write floods on a small file system in a private mount namespace.
vxs_test(abuse_low_space_test
  SOURCES fixture.cc journal_space_test.cc requests.cc
  LINK vxs_guest_modes vxs_test_support GTest::gmock
  TIMEOUT 120)
add_dependencies(abuse_low_space_test fakexen vxenstored vxs)
