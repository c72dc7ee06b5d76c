# Daemon process setup: directories, locks, pid file, listening socket and readiness notification.
vxs_library(vxs_process
  SOURCES
    crash_record.cc
    daemonize.cc
    directories.cc
    file_lock.cc
    heap.cc
    host_info.cc
    instance.cc
    journal_directory.cc
    listen_socket.cc
    lock_holder.cc
    peer_process.cc
    pid_file.cc
    second_start.cc
    signals.cc
    xen_probe.cc
  LINK vxs_base vxs_config vxs_protocol)
