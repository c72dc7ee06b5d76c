vxs_library(vxs_history_thread
  SOURCES history_crash_counter.cc history_command_queue.cc history_thread.cc
  LINK vxs_history vxs_journal vxs_process fmt::fmt Threads::Threads)
