# The hypervisor interface. Xen's headers require GNU extensions (aligned 64-bit types).
vxs_library(vxs_xen
  SOURCES
    domain_list.cc
    xen_hypervisor.cc
  LINK vxs_base vxs_protocol PkgConfig::xencall PkgConfig::xenevtchn PkgConfig::xengnttab)
set_target_properties(vxs_xen PROPERTIES CXX_EXTENSIONS ON DISABLE_PRECOMPILE_HEADERS ON)
