vxs_library(vxs_replication
  SOURCES
    etcd/cluster_check.cc
    mirror/byte_budget.cc
    mirror/journal_chunks.cc
    mirror/journal_mirror.cc
    mirror/journal_restorer.cc
    leader/ha_keys.cc
    leader/leader.cc
    leader/leader_key.cc
    leader/lineage.cc
    leader/recovery.cc
    locks/boot_log.cc
    locks/disk_identity.cc
    locks/disk_lock.cc
    locks/host_locks.cc
    locks/local_locks.cc
    locks/lock_store.cc
    proxy/proxy.cc
    proxy/proxy_session.cc
    vms/disk_identity.cc
    vms/domain_monitor.cc
    vms/fleet_reader.cc
    vms/fleet_vms.cc
    vms/vm_entry.cc
    vms/vm_list.cc
  LINK vxs_client_query vxs_journal)

# The etcd client and the program need gRPC.
if(NOT gRPC_FOUND)
  return()
endif()

vxs_library(vxs_replication_grpc
  SOURCES
    grpc/client.cc
    grpc/tcp_listener.cc
    grpc/tls.cc
    grpc/tunnel.cc
  LINK vxs_replication gRPC::grpc++)
vxs_protobuf_sources(vxs_replication_grpc GRPC grpc/etcd.proto grpc/tunnel.proto)

vxs_executable(vxenstored-replicate
  SOURCES
    app/daemon_watchdog.cc
    app/driver.cc
    app/exit_status.cc
    app/fence_command.cc
    app/fleet_bootstrap.cc
    app/fleet_leadership.cc
    app/fleet_list.cc
    app/fleet_open.cc
    app/fleet_vms.cc
    app/forwarder.cc
    app/ha_directories.cc
    app/leader_marker.cc
    app/lease_socket.cc
    app/lineage_file.cc
    app/lock_command.cc
    app/main.cc
    app/mirror_command.cc
    app/options.cc
    app/os.cc
    app/pools.cc
    app/serve_command.cc
    app/status_file.cc
    app/stores.cc
    app/vm_publisher.cc
  LINK vxs_replication_grpc)
set_target_properties(vxenstored-replicate PROPERTIES VXS_USES_GRPC ON)
