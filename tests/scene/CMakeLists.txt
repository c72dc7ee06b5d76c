# Records the history of a simulated host on which some VMs start and others fail. README.md lists
# the VMs.
add_library(scene_clock SHARED clock.c)
target_compile_options(scene_clock PRIVATE -fno-sanitize=all)
target_link_options(scene_clock PRIVATE -fno-sanitize=all)
set_target_properties(scene_clock PROPERTIES DISABLE_PRECOMPILE_HEADERS ON)

vxs_executable(scene-process SOURCES process.cc)

vxs_library(vxs_scene
  SOURCES drivers.cc host.cc scripts.cc vm.cc ../tools/run_vxs.cc
  LINK vxs_test_support util)

vxs_test(scene_why_test
  SOURCES events.cc questions_test.cc recorded.cc starts.cc why_test.cc
  LINK vxs_scene nlohmann_json::nlohmann_json
  TIMEOUT 300)
add_dependencies(scene_why_test fakexen scene_clock scene-process vxenstored vxs)
