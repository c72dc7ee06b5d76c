vxs_library(vxs_tool_commands
  SOURCES
    activity.cc
    at.cc
    blame.cc
    conflicts.cc
    diff.cc
    diff_starts.cc
    export.cc
    fleet.cc
    fsck.cc
    git.cc
    import.cc
    ingest.cc
    lock.cc
    log.cc
    log_matcher.cc
    mapped_input.cc
    metrics.cc
    names.cc
    path.cc
    pin.cc
    quota.cc
    redact.cc
    replicator.cc
    report.cc
    restore.cc
    retention.cc
    show.cc
    status.cc
    top.cc
    top_requests.cc
    vms.cc
    wait.cc
    watches.cc
    web.cc
    why.cc
  LINK vxs_base vxs_client_query vxs_history_format vxs_history_git vxs_history_reader
    vxs_history_writer vxs_tool_ingest PkgConfig::zlib
    vxs_config vxs_process vxs_journal_checkpoint vxs_migration vxs_protocol vxs_tool_cli
    vxs_tool_commits vxs_tool_context vxs_tool_diagnosis vxs_tool_diagnosis_model vxs_tool_health
    vxs_tool_output vxs_tool_web PkgConfig::xenstore)

# git.cc includes this script as a string, so that vxs also works without being installed.
set(script ${PROJECT_SOURCE_DIR}/systemd/git-as-owner)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${script})
file(READ ${script} text)
file(CONFIGURE OUTPUT git-as-owner.inc CONTENT "R\"script(@text@)script\"\n" @ONLY)
target_include_directories(vxs_tool_commands PRIVATE ${CMAKE_CURRENT_BINARY_DIR})
