vxs_library(vxs_replication_locks
  SOURCES
    boot_log.cc
    disk_identity.cc
    disk_lock.cc
    host_locks.cc
    local_locks.cc
    lock_store.cc
  LINK vxs_base vxs_protocol)
