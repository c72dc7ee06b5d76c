vxs_preload_library(scenario_clock clock.c)

vxs_test_program(scenario-process
  SOURCES process.cc)

# Records the history of a simulated host on which some VMs start and others fail. starts.cc lists
# the VMs.
vxs_test(scenario_test
  SOURCES
    events.cc
    host.cc
    investigation_test.cc
    recorded.cc
    scripts.cc
    starts.cc
    vm.cc
    why_test.cc
  LINK vxs_test_toolstack
  RUNS fakexen scenario-process scenario_clock vxenstored vxs
  LABELS sanitize_long)
