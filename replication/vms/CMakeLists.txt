vxs_library(vxs_replication_vms
  SOURCES
    disk_identity.cc
    domain_monitor.cc
    fleet_reader.cc
    fleet_vms.cc
    vm_entry.cc
    vm_list.cc
  LINK vxs_base vxs_client vxs_client_query vxs_replication_etcd vxs_replication_leader
    vxs_replication_mirror PkgConfig::xenstore nlohmann_json::nlohmann_json)
