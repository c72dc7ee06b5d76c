vxs_library(vxs_server_lifecycle
  SOURCES
    lifecycle.cc
    lifecycle_cleanup.cc
    lifecycle_identity.cc
    lifecycle_restore.cc
  LINK vxs_base vxs_host_logging vxs_protocol vxs_server vxs_server_connection vxs_server_domains
    vxs_state vxs_tree vxs_xen)
