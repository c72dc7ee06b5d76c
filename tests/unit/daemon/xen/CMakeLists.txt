# The fake library precedes the real Xen libraries in the symbol lookup order. --no-as-needed keeps
# it linked even though nothing before it on the command line references it.
vxs_test(xen_test
  SOURCES xen_hypervisor_test.cc
  LINK fakexen vxs_xen vxs_test_support
  LABELS sanitize)
target_link_options(xen_test PRIVATE LINKER:--no-as-needed)

# Links only the real Xen libraries.
vxs_test(no_xen_test
  SOURCES no_xen_test.cc
  LINK vxs_xen
  LABELS sanitize)
