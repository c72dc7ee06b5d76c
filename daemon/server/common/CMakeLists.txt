vxs_library(vxs_server_common
  SOURCES
    clock.cc
    log_observer.cc
    peer.cc
    record_log.cc
    request_counters.cc
  LINK vxs_base vxs_logging vxs_journal vxs_protocol vxs_transactions vxs_tree)
