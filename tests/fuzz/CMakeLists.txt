set(VXS_TIER unit)

# vxs_fuzz_target(NAME LIBRARIES...): with VXS_FUZZ, builds the fuzzer fuzz_NAME from fuzz_NAME.cc.
# Otherwise, adds a test that replays corpus/NAME.
add_custom_target(fuzzers)
function(vxs_fuzz_target name)
  if(VXS_FUZZ)
    vxs_executable(fuzz_${name} SOURCES fuzz_${name}.cc LINK ${ARGN})
    target_link_options(fuzz_${name} PRIVATE -fsanitize=fuzzer)
    add_dependencies(fuzzers fuzz_${name})
  else()
    vxs_test_program(fuzz_replay_${name} SOURCES fuzz_${name}.cc replay_main.cc LINK ${ARGN})
    vxs_add_test(fuzz_replay_${name}
      COMMAND fuzz_replay_${name} ${CMAKE_CURRENT_SOURCE_DIR}/corpus/${name}
      LABELS sanitize)
  endif()
endfunction()

vxs_fuzz_target(control_arguments vxs_protocol)
vxs_fuzz_target(credentials vxs_protocol)
vxs_fuzz_target(escape vxs_protocol)
vxs_fuzz_target(path vxs_protocol)
vxs_fuzz_target(permissions vxs_protocol)
vxs_fuzz_target(wire vxs_protocol)

vxs_fuzz_target(checkpoint vxs_journal vxs_test_env)
vxs_fuzz_target(branch_log vxs_transactions)
vxs_fuzz_target(ingest vxs_ingest)
vxs_fuzz_target(journal_record vxs_journal)
vxs_fuzz_target(journal_segment vxs_journal)
vxs_fuzz_target(state_stream vxs_migration)

add_subdirectory(core)
vxs_fuzz_target(core vxs_fuzz_core)

# Reports and the histories of other hosts.
vxs_fuzz_target(commit_message vxs_history)
vxs_fuzz_target(history vxs_commands)
vxs_fuzz_target(manifest vxs_copy_worker)
vxs_fuzz_target(report vxs_report_file)
