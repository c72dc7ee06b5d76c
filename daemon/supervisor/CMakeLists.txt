# The supervisor, and the protocol that it shares with the daemon.
vxs_library(vxs_supervisor_channel
  SOURCES channel.cc handover.cc message.cc
  LINK vxs_process)
vxs_library(vxs_supervisor
  SOURCES acceptor.cc child.cc kept_descriptors.cc options.cc program_selector.cc service_manager.cc supervisor.cc
    supervisor_stop.cc
  LINK vxs_supervisor_channel vxs_process vxs_logging CLI11::CLI11 spdlog::spdlog fmt::fmt)
# The daemon's side of the protocol.
vxs_library(vxs_supervisor_client
  SOURCES client.cc respawner.cc
  LINK vxs_supervisor_channel vxs_event_loop vxs_logging vxs_process spdlog::spdlog fmt::fmt)
vxs_executable(vxenstored-supervise SOURCES main.cc LINK vxs_supervisor vxs_logging)
set_target_properties(vxenstored-supervise PROPERTIES
  RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/daemon)
