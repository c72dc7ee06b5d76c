# This library is preloaded into the distribution's uninstrumented binaries, so it must be built
# without sanitizers.
add_library(fakexen SHARED
  current_machine.cc
  dom0.cc
  domains.cc
  evtchn.cc
  gnttab.cc
  limits.cc
  machine.cc
  machine_ports.cc
  paths.cc
  xencall.cc
  xenctrl.cc
  ../support/allow_test_files.cc)
target_link_libraries(fakexen PRIVATE vxs_flags)
target_compile_options(fakexen PRIVATE -fno-sanitize=all)
# Link the C++ runtime statically and hide its symbols, so that they cannot clash with those of the
# host program.
target_link_options(fakexen PRIVATE -fno-sanitize=all -static-libstdc++ -static-libgcc
  -Wl,--version-script=${CMAKE_CURRENT_SOURCE_DIR}/exports.map)
set_target_properties(fakexen PROPERTIES LINK_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/exports.map)
# Xen's public headers require GNU extensions (aligned 64-bit types).
set_target_properties(fakexen PROPERTIES CXX_EXTENSIONS ON)

# The simulated machine for guests and tests, built with the same sanitizers as they are.
vxs_library(vxs_fake_machine
  SOURCES
    machine.cc
    machine_ports.cc)
set_target_properties(vxs_fake_machine PROPERTIES CXX_EXTENSIONS ON)

# Well-behaved and malicious guest workloads.
vxs_test_library(vxs_guest_modes SOURCES guest_modes.cc LINK vxs_test_support)

vxs_test_program(guest-relay SOURCES guest_relay.cc LINK vxs_test_support)

# Python loads this library.
vxs_preload_library(machine_api machine.cc machine_api.cc machine_ports.cc)
set_target_properties(machine_api PROPERTIES CXX_EXTENSIONS ON)
