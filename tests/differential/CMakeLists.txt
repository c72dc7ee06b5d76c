vxs_library(vxs_differential
  SOURCES step_filter.cc generator.cc intended.cc lockstep.cc model.cc overlap.cc runner.cc servers.cc step.cc
  LINK vxs_test_support)

vxs_test(differential_test
  SOURCES differential_test.cc
  LINK vxs_differential
  TIMEOUT 600 PARTS 2)
add_dependencies(differential_test fakexen)
if(TARGET vxenstored)
  add_dependencies(differential_test vxenstored)
endif()
