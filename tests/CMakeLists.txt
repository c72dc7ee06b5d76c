# Over a hundred programs are linked here, and mold takes a tenth of the time that ld takes.
find_program(VXS_MOLD mold)
if(VXS_MOLD AND VXS_SANITIZE STREQUAL "" AND NOT CMAKE_CROSSCOMPILING)
  add_link_options(-fuse-ld=mold)
endif()

foreach(folder support protocol store transactions daemon replication tools conformance fakexen differential
        crash fuzz abuse scene web xen)
  add_subdirectory(${folder})
endforeach()
# Figures of an instrumented build say nothing, and nobody packages it.
if(VXS_SANITIZE STREQUAL "")
  add_subdirectory(bench)
  add_subdirectory(packages)
endif()
