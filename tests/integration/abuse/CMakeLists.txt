# Attacks by malicious guests and their effect on other clients. See
# docs/internals/security-tests.md.
vxs_test(abuse_test
  SOURCES
    backend_test.cc
    fixture.cc
    flood_test.cc
    history_test.cc
    journal_space_test.cc
    lifecycle_test.cc
    quota_test.cc
    requests.cc
    rings_test.cc
  LINK vxs_guest_modes vxs_test_history
  RUNS fakexen vxenstored vxs
  LABELS sanitize
  SANITIZERS_SKIP */Flood.* HistoryQuota.* MinimalJournal.* SmallJournal.* SmallRun.*
    # The flood must end before the driver domain's unread events expire, after 20 s.
    */Backend.*/7)

vxs_test(collusion_test
  SOURCES
    collusion_test.cc
    indirect_work_test.cc
    requests.cc
  LINK vxs_test_history
  RUNS fakexen vxenstored
  LABELS sanitize
  SANITIZERS_SKIP *.Bug_*
  SANITIZERS_ENV VXS_SIZE=40)

vxs_test(history_limits_test
  SOURCES
    history_limits_test.cc
    requests.cc
  LINK vxs_test_history
  RUNS fakexen vxenstored vxs
  LABELS sanitize_long)
