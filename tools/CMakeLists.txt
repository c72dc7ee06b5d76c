add_subdirectory(web)

# vxs, the command-line tool. The target is defined here rather than in vxs/, because a build
# directory <build>/tools/vxs would collide with the binary of the same name.
vxs_library(vxs_tool
  SOURCES
    vxs/at.cc
    vxs/blame.cc
    vxs/conflicts.cc
    vxs/context.cc
    vxs/daemon_status.cc
    vxs/diff.cc
    vxs/diff_starts.cc
    vxs/domain_usage.cc
    vxs/entry.cc
    vxs/entry_summary.cc
    vxs/export.cc
    vxs/fleet.cc
    vxs/fsck.cc
    vxs/help.cc
    vxs/history_command.cc
    vxs/import.cc
    vxs/json.cc
    vxs/instance_finder.cc
    vxs/instance_reader.cc
    vxs/instance_format.cc
    vxs/live_store.cc
    vxs/vms.cc
    vxs/log.cc
    vxs/log_matcher.cc
    vxs/metrics.cc
    vxs/metrics_server.cc
    vxs/metrics_text.cc
    vxs/open_store.cc
    vxs/options.cc
    vxs/output.cc
    vxs/pager.cc
    vxs/path.cc
    vxs/permission.cc
    vxs/pin.cc
    vxs/quota.cc
    vxs/retention.cc
    vxs/redact.cc
    vxs/restore.cc
    vxs/show.cc
    vxs/since.cc
    vxs/daemon_state.cc
    vxs/status.cc
    vxs/status_json.cc
    vxs/health_snapshot.cc
    vxs/terminal_log.cc
    vxs/history_sync.cc
    vxs/top.cc
    vxs/problems.cc
    vxs/baseline_latency.cc
    vxs/wait.cc
    vxs/why.cc
    vxs/watches.cc
    vxs/web.cc
    vxs/report.cc
    vxs/report_filter.cc
    web/access.cc web/command_response.cc web/listen.cc web/query.cc web/server.cc
  LINK vxs_web_assets vxs_diagnosis vxs_history_reader vxs_journal vxs_migration vxs_config vxs_process CLI11::CLI11 nlohmann_json::nlohmann_json fmt::fmt
    vxs_http PkgConfig::xenstore Threads::Threads)

vxs_executable(vxs SOURCES vxs/main.cc LINK vxs_tool)
set_target_properties(vxs PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tools)
# The linker keeps the first copy of each template instantiation. List these objects first, because
# they are compiled with more optimisation than the rest of vxs.
target_sources(vxs PRIVATE $<TARGET_OBJECTS:vxs_history_reader> $<TARGET_OBJECTS:vxs_history>)
