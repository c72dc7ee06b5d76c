# Use mold if available: it links the more than 100 test programs ten times faster than ld.
find_program(VXS_MOLD mold)
if(VXS_MOLD AND VXS_SANITIZE STREQUAL "" AND NOT CMAKE_CROSSCOMPILING)
  add_link_options(-fuse-ld=mold)
endif()

foreach(folder support protocol store transactions daemon replication tools conformance fakexen differential
        crash fuzz abuse scenario web xen)
  add_subdirectory(${folder})
endforeach()
# Sanitizer builds are neither benchmarked nor packaged.
if(VXS_SANITIZE STREQUAL "")
  add_subdirectory(bench)
  add_subdirectory(packages)
endif()
