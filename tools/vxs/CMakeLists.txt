add_subdirectory(cli)
add_subdirectory(commands)
add_subdirectory(commits)
add_subdirectory(context)
add_subdirectory(diagnosis)
add_subdirectory(health)
add_subdirectory(output)
add_subdirectory(web)

vxs_library(vxs_tool
  SOURCES
    at.cc
    baseline_latency.cc
    blame.cc
    conflicts.cc
    context.cc
    daemon_state.cc
    diff.cc
    diff_starts.cc
    domain_usage.cc
    entry.cc
    entry_summary.cc
    export.cc
    fleet.cc
    fsck.cc
    health_snapshot.cc
    help.cc
    history_command.cc
    history_sync.cc
    import.cc
    instance_finder.cc
    instance_format.cc
    instance_reader.cc
    json.cc
    live_store.cc
    log.cc
    log_matcher.cc
    metrics.cc
    metrics_server.cc
    metrics_text.cc
    options.cc
    output.cc
    pager.cc
    path.cc
    permission.cc
    pin.cc
    problems.cc
    quota.cc
    redact.cc
    report.cc
    report_filter.cc
    restore.cc
    retention.cc
    show.cc
    since.cc
    status.cc
    status_json.cc
    terminal_log.cc
    top.cc
    vms.cc
    wait.cc
    watches.cc
    web.cc
    why.cc
  LINK vxs_base vxs_diagnosis vxs_history_format vxs_history_git vxs_history_index
    vxs_history_reader vxs_host_config vxs_host_process vxs_journal vxs_migration vxs_protocol
    vxs_server vxs_tool_web vxs_tree CLI11::CLI11 PkgConfig::libevent PkgConfig::xenstore
    nlohmann_json::nlohmann_json vxs_http)

vxs_executable(vxs SOURCES main.cc LINK vxs_tool_cli vxs_tool_commands vxs_tool_context vxs_tool_output)
set_target_properties(vxs PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tools)
