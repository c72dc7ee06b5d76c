# The hypervisor interface. Xen's headers require GNU extensions (aligned 64-bit types).
vxs_library(vxs_hypervisor
  SOURCES domain_list.cc xen_hypervisor.cc
  LINK vxs_protocol PkgConfig::xenevtchn PkgConfig::xengnttab PkgConfig::xencall)
set_target_properties(vxs_hypervisor PROPERTIES CXX_EXTENSIONS ON DISABLE_PRECOMPILE_HEADERS ON)
