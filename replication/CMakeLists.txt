vxs_library(vxs_replication
  SOURCES
    etcd/discovery.cc
    pool/agent.cc
    pool/key_poller.cc
    pool/leader_key.cc
    pool/lineage.cc
    pool/lineage_file.cc
    pool/members.cc
    pool/os.cc
    pool/replicator.cc
    pool/store_state.cc
    copies/allowance.cc
    copies/copies.cc
    copies/copy_files.cc
    copies/copy_set.cc
    copies/host_follower.cc
    copies/inventory.cc
    copies/own_history.cc
    copies/policy.cc
    copies/requests.cc
    locks/confirmation.cc
    locks/disk_identity.cc
    locks/disk_lock.cc
    locks/duplicate_vm.cc
    locks/generation.cc
    locks/heartbeat.cc
    locks/host_locks.cc
    locks/local_locks.cc
    locks/lock_store.cc
    locks/lock_sync.cc
    locks/mount_table.cc
    locks/pending_writes.cc
    locks/release.cc
    locks/release_list.cc
    vms/domain_monitor.cc
    vms/pool_reader.cc
    vms/pool_vms.cc
    vms/vm_entry.cc
    vms/vm_list.cc
    vms/vm_publisher.cc
    ha/journal/journal_chunks.cc
    ha/journal/journal_restorer.cc
    ha/journal/upload_planner.cc
    ha/proxy/proxy.cc
    ha/proxy/proxy_session.cc
    ha/lease/daemon_watchdog.cc
    ha/lease/lease_socket.cc
    ha/bootstrap.cc
    ha/ha_keys.cc
    ha/history_reports.cc
    ha/history_sharer.cc
    ha/journal_upload.cc
    ha/leader.cc
    ha/leader_standby.cc
    ha/reachability.cc
    ha/recovery.cc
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
  LINK vxs_replication gRPC::grpc++ OpenSSL::SSL PkgConfig::libcurl)
vxs_protobuf_sources(vxs_replication_grpc GRPC grpc/etcd.proto grpc/tunnel.proto)

vxs_executable(vxenstored-replicate
  SOURCES
    copies/service/copy_service.cc
    copies/service/query_socket.cc
    ha/service/forwarder.cc
    ha/service/ha_copy.cc
    ha/service/ha_directories.cc
    ha/service/ha_history.cc
    ha/service/leader_marker.cc
    app/agent_command.cc
    app/command_line.cc
    app/commands.cc
    app/driver.cc
    app/exit_status.cc
    app/fence_command.cc
    app/lock_command.cc
    app/main.cc
    app/options.cc
    app/pool_bootstrap.cc
    app/pool_copies.cc
    app/pool_leadership.cc
    app/pool_locks.cc
    app/pool_monitor.cc
    app/pool_status.cc
    app/pool_vms.cc
    app/records_command.cc
    app/serve_command.cc
    app/status_file.cc
    app/stores.cc
  LINK vxs_replication_grpc)
add_dependencies(vxenstored-replicate vxenstored-copy)
set_target_properties(vxenstored-replicate PROPERTIES VXS_USES_GRPC ON)
vxs_optimise_less(vxenstored-replicate vxs_replication_grpc)

# In a build tree, vxs finds the set-up program here.
file(REAL_PATH ${CMAKE_CURRENT_BINARY_DIR} binary_dir)
file(RELATIVE_PATH pool_setup ${binary_dir} ${CMAKE_CURRENT_SOURCE_DIR}/setup/pool-setup)
file(CREATE_LINK ${pool_setup} ${binary_dir}/pool-setup SYMBOLIC)
