set(VXS_TIER integration)

# The model shares no logic with the product. See README.md.
vxs_test_library(vxs_fuzz_model
  SOURCES
    model/model.cc
    model/model_domains.cc
    model/request.cc
    model/transaction.cc
    model/watcher.cc
    model/world.cc
  LINK vxs_config vxs_test_oracle)
vxs_test_library(vxs_fuzz_core
  SOURCES audit.cc client.cc daemon_process.cc host.cc steps.cc
  LINK vxs_daemon vxs_fuzz_model vxs_test_env)

if(VXS_FUZZ)
  # Spend the fuzzer's time in the daemon, and let only the daemon's branches guide it.
  set(harness vxs_fuzz_core vxs_fuzz_model vxs_test_env vxs_test_oracle)
  set_target_properties(${harness} PROPERTIES DISABLE_PRECOMPILE_HEADERS ON)
  set_property(TARGET ${harness}
    APPEND PROPERTY COMPILE_OPTIONS -O1 -fno-sanitize=fuzzer-no-link,undefined)
  set_property(TARGET vxs_fuzz_model vxs_test_oracle
    APPEND PROPERTY COMPILE_OPTIONS -fno-sanitize=address)
  # Steps contain no magic numbers that tracing comparisons could reveal.
  set_property(TARGET vxs_server vxs_supervisor vxs_transactions vxs_transport vxs_tree
    APPEND PROPERTY COMPILE_OPTIONS -fno-sanitize-coverage=trace-cmp)
  target_compile_options(vxs_daemon PRIVATE -O0)  # Only its start-up sequence runs.
else()
  vxs_test(corpus_handover_test
    SOURCES handover_test.cc
    LINK vxs_fuzz_core vxs_test_support
    RUNS fakexen)
endif()
