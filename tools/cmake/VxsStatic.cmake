# `ninja static_programs` links fully static versions of the daemon's programs and of vxs
# from the same object files. They are for hosts with older libraries (`tools/package static`).

# vxs_or_static(NAME PACKAGE ARCHIVES...): makes static binaries link ARCHIVES, from the Debian
# package PACKAGE, instead of the shared library that pkg-config calls NAME.
function(vxs_or_static name package)
  foreach(archive ${ARGN})
    vxs_static(VXS_STATIC_${archive} ${archive} ${package})
    list(APPEND archives ${VXS_STATIC_${archive}})
  endforeach()
  get_target_property(shared PkgConfig::${name} INTERFACE_LINK_LIBRARIES)
  set_target_properties(PkgConfig::${name} PROPERTIES INTERFACE_LINK_LIBRARIES
    "$<IF:$<BOOL:$<TARGET_PROPERTY:VXS_IS_STATIC>>,${archives},${shared}>")
endfunction()
vxs_or_static(libseccomp libseccomp-dev seccomp)
vxs_or_static(zlib zlib1g-dev z)
foreach(name xencall xenevtchn xengnttab xenstore)
  vxs_or_static(${name} libxen-dev ${name} xentoollog xentoolcore)
endforeach()

# Use -static-pie rather than -static, which makes the first exception in a process take 5 ms to
# sort the unwind table. The linker's warnings about NSS functions are harmless: see nss_config.cc.
foreach(program vxenstored vxenstored-history vxs)
  add_executable(${program}-static EXCLUDE_FROM_ALL
    ${CMAKE_CURRENT_LIST_DIR}/linked_in/nss_config.cc $<TARGET_OBJECTS:${program}>)
  get_target_property(libraries ${program} LINK_LIBRARIES)
  target_link_libraries(${program}-static PRIVATE ${libraries})
  target_link_options(${program}-static PRIVATE -static-pie)
  # Keep the -static suffix in the file name. Otherwise, `ninja vxs` would build this target.
  set_target_properties(${program}-static PROPERTIES VXS_IS_STATIC ON
    RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/static)
  list(APPEND static_programs ${program}-static)
endforeach()
add_custom_target(static_programs DEPENDS ${static_programs})
