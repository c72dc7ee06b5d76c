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
    vxs/domain_use.cc
    vxs/entry.cc
    vxs/entry_words.cc
    vxs/export.cc
    vxs/fleet.cc
    vxs/fsck.cc
    vxs/help.cc
    vxs/history_order.cc
    vxs/import.cc
    vxs/json.cc
    vxs/life_places.cc
    vxs/life_reader.cc
    vxs/life_text.cc
    vxs/live_store.cc
    vxs/lives.cc
    vxs/log.cc
    vxs/log_match.cc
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
    vxs/state_place.cc
    vxs/status.cc
    vxs/status_json.cc
    vxs/survey.cc
    vxs/terminal_log.cc
    vxs/up_to_date.cc
    vxs/top.cc
    vxs/troubles.cc
    vxs/usual_times.cc
    vxs/wait.cc
    vxs/why.cc
    vxs/watches.cc
    vxs/web.cc
    vxs/report.cc
    vxs/report_filter.cc
    web/access.cc web/answer.cc web/listen.cc web/question.cc web/server.cc
  LINK vxs_page vxs_diagnosis vxs_history_reader vxs_journal vxs_migration vxs_config vxs_process CLI11::CLI11 nlohmann_json::nlohmann_json fmt::fmt
    vxs_http PkgConfig::xenstore Threads::Threads)

vxs_executable(vxs SOURCES vxs/main.cc LINK vxs_tool)
set_target_properties(vxs PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tools)
# The linker keeps the first copy of each template instantiation. List these objects first, because
# they are compiled with more optimisation than the rest of vxs.
target_sources(vxs PRIVATE $<TARGET_OBJECTS:vxs_history_reader> $<TARGET_OBJECTS:vxs_history>)
