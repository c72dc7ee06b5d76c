vxs_library(vxs_replication
  SOURCES
    copies/copies.cc
    etcd/discovery.cc
    pool/members.cc
    journal/journal_chunks.cc
    journal/upload_planner.cc
    journal/journal_restorer.cc
    leader/bootstrap.cc
    leader/ha_keys.cc
    leader/history_reports.cc
    leader/history_sharer.cc
    leader/journal_upload.cc
    leader/key_poller.cc
    leader/leader.cc
    leader/leader_key.cc
    leader/leader_standby.cc
    leader/lineage.cc
    leader/mirror.cc
    leader/reachability.cc
    leader/recovery.cc
    leader/replicator.cc
    locks/confirmation.cc
    locks/disk_identity.cc
    locks/disk_lock.cc
    locks/epoch.cc
    locks/heartbeat.cc
    locks/host_locks.cc
    locks/local_locks.cc
    locks/lock_store.cc
    locks/mount_table.cc
    locks/release.cc
    locks/release_list.cc
    proxy/proxy.cc
    proxy/proxy_session.cc
    vms/domain_monitor.cc
    vms/pool_reader.cc
    vms/pool_vms.cc
    vms/vm_entry.cc
    vms/vm_list.cc
    holder/allowance.cc
    holder/copy_files.cc
    holder/copy_set.cc
    holder/host_follower.cc
    holder/inventory.cc
    holder/own_history.cc
    holder/policy.cc
    holder/query_socket.cc
    holder/requests.cc
    health/change_tracker.cc
    health/copy_checks.cc
    health/etcd_checks.cc
    health/host_checks.cc
    health/lock_checks.cc
    health/peer_links.cc
    health/pool_checks.cc
    health/pool_snapshot.cc
  LINK vxs_client_query vxs_history)

vxs_library(vxs_copy_worker
  SOURCES
    copies/worker/channel.cc
    copies/worker/copy.cc
    copies/worker/epoch_view.cc
    copies/worker/fetch.cc
    copies/worker/ha.cc
    copies/worker/limits.cc
    copies/worker/manifest.cc
    copies/worker/reconcile.cc
    copies/worker/server.cc
    copies/worker/slices.cc
    copies/worker/source.cc
  LINK vxs_history_writer vxs_runtime)
vxs_executable(vxenstored-copy SOURCES copies/worker/main.cc LINK vxs_copy_worker)

# The programs of a pool spend their time in gRPC, vxs_history and vxs_journal.
vxs_optimise_less(vxenstored-copy vxs_copy_worker vxs_replication)

# The etcd client and the program need gRPC.
if(NOT gRPC_FOUND)
  return()
endif()

vxs_library(vxs_replication_grpc
  SOURCES
    grpc/call_queue.cc
    grpc/certificate.cc
    grpc/client.cc
    grpc/endpoints.cc
    grpc/member_metrics.cc
    grpc/peer_probe.cc
    grpc/tcp_listener.cc
    grpc/tls.cc
    grpc/tunnel.cc
  LINK vxs_replication gRPC::grpc++ OpenSSL::SSL)
vxs_protobuf_sources(vxs_replication_grpc GRPC grpc/etcd.proto grpc/tunnel.proto)

vxs_executable(vxenstored-replicate
  SOURCES
    app/copy_service.cc
    app/daemon_watchdog.cc
    app/driver.cc
    app/exit_status.cc
    app/fence_command.cc
    app/pool_bootstrap.cc
    app/pool_copies.cc
    app/pool_leadership.cc
    app/pool_status.cc
    app/pool_locks.cc
    app/pool_monitor.cc
    app/pool_vms.cc
    app/forwarder.cc
    app/ha_copy.cc
    app/ha_directories.cc
    app/ha_history.cc
    app/leader_marker.cc
    app/lease_socket.cc
    app/lineage_file.cc
    app/lock_command.cc
    app/lock_sync.cc
    app/main.cc
    app/mirror_command.cc
    app/options.cc
    app/os.cc
    app/records_command.cc
    app/serve_command.cc
    app/status_file.cc
    app/stores.cc
    app/usage.cc
    app/vm_publisher.cc
  LINK vxs_replication_grpc)
add_dependencies(vxenstored-replicate vxenstored-copy)
set_target_properties(vxenstored-replicate PROPERTIES VXS_USES_GRPC ON)
vxs_optimise_less(vxenstored-replicate vxs_replication_grpc)

# In a build tree, vxs finds the set-up program here.
file(REAL_PATH ${CMAKE_CURRENT_BINARY_DIR} binary_dir)
file(RELATIVE_PATH pool_setup ${binary_dir} ${CMAKE_CURRENT_SOURCE_DIR}/setup/pool-setup)
file(CREATE_LINK ${pool_setup} ${binary_dir}/pool-setup SYMBOLIC)
