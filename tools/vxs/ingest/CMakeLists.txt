vxs_library(vxs_tool_ingest
  SOURCES
    access_log.cc
    dump.cc
    ingest.cc
    input.cc
    log_event.cc
    log_time.cc
    replay.cc
    trace_log.cc
  LINK vxs_base vxs_history_format vxs_protocol vxs_state vxs_transactions vxs_tree)
