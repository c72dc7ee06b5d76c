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
  RUNS fakexen other_boot scenario-process vxenstored vxs
  LABELS sanitize_long)
