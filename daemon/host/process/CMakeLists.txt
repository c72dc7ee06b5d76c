# Daemon process setup: directories, locks, pid file, listening socket and readiness notification.
vxs_library(vxs_process
  SOURCES
    crash_record.cc replace_file.cc daemonize.cc directories.cc elf_note.cc file_lock.cc heap.cc lock_holder.cc instance.cc listen_socket.cc
    locked_directory.cc peer_process.cc pid_file.cc process_exit.cc second_start.cc signals.cc start_error.cc xen_probe.cc
  LINK vxs_config vxs_protocol Threads::Threads)
