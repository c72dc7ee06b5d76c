vxs_library(vxs_replication_app
  SOURCES
    daemon_watchdog.cc
    driver.cc
    exit_status.cc
    fence_command.cc
    fleet_bootstrap.cc
    fleet_leadership.cc
    fleet_list.cc
    fleet_open.cc
    fleet_vms.cc
    forwarder.cc
    ha_directories.cc
    leader_marker.cc
    lease_socket.cc
    lineage_file.cc
    lock_command.cc
    mirror_command.cc
    options.cc
    os.cc
    pools.cc
    serve_command.cc
    status_file.cc
    stores.cc
    vm_publisher.cc
  LINK vxs_base vxs_base_json vxs_client vxs_client_query vxs_config vxs_logging
    vxs_process vxs_protocol vxs_replication_etcd vxs_replication_grpc vxs_replication_leader
    vxs_replication_locks vxs_replication_mirror vxs_replication_proxy vxs_replication_vms CLI11::CLI11)

vxs_executable(vxenstored-replicate SOURCES main.cc LINK vxs_replication_app)
set_target_properties(vxenstored-replicate PROPERTIES
  RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/replication)
