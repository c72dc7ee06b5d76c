# Records the history of a simulated host on which some VMs start and others fail. starts.cc lists
# the VMs.
add_library(scenario_clock SHARED clock.c)
target_compile_options(scenario_clock PRIVATE -fno-sanitize=all)
target_link_options(scenario_clock PRIVATE -fno-sanitize=all)
set_target_properties(scenario_clock PROPERTIES DISABLE_PRECOMPILE_HEADERS ON)

vxs_executable(scenario-process SOURCES process.cc)

vxs_library(vxs_scenario
  SOURCES drivers.cc host.cc scripts.cc vm.cc ../tools/run_vxs.cc
  LINK vxs_test_support util)

vxs_test(scenario_test
  SOURCES events.cc investigation_test.cc recorded.cc starts.cc why_test.cc
  LINK vxs_scenario nlohmann_json::nlohmann_json
  TIMEOUT 300)
add_dependencies(scenario_test fakexen scenario_clock scenario-process vxenstored vxs)
