# The fake library precedes the real Xen libraries in the symbol lookup order. --no-as-needed keeps
# it linked even though nothing before it on the command line references it.
vxs_test(daemon_hypervisor_test
  SOURCES xen_hypervisor_test.cc
  LINK fakexen vxs_hypervisor vxs_test_support TIMEOUT 60)
target_link_options(daemon_hypervisor_test PRIVATE -Wl,--no-as-needed)
vxs_test(daemon_no_xen_test SOURCES no_xen_test.cc LINK vxs_hypervisor TIMEOUT 60)
