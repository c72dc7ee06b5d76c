# Daemon process setup: directories, locks, pid file, listening socket and readiness notification.
vxs_library(vxs_process
  SOURCES
    crash_record.cc replace_file.cc daemon_form.cc directories.cc elf_note.cc file_lock.cc heap.cc holder.cc instance.cc listen_socket.cc
    own_directory.cc peer_process.cc pid_file.cc process_end.cc second_start.cc signals.cc start_error.cc xen_probe.cc
  LINK vxs_config vxs_protocol Threads::Threads)
