add_library(vxs_default_paths_object OBJECT default_paths.c)
target_compile_definitions(vxs_default_paths_object PRIVATE
  BUILD_DIR="${PROJECT_BINARY_DIR}" SOURCE_DIR="${PROJECT_SOURCE_DIR}")
add_library(vxs_default_paths INTERFACE)
target_link_libraries(vxs_default_paths INTERFACE $<TARGET_OBJECTS:vxs_default_paths_object>)
add_dependencies(vxs_default_paths vxs_default_paths_object)

vxs_test_library(vxs_test_status
  SOURCES status_field.cc
  LINK vxs_client)

vxs_test_library(vxs_test_support
  SOURCES
    child_process.cc
    crash_point_tracer.cc
    crash_points.cc
    daemon_ready.cc
    ext4_disk.cc
    fake_guest.cc
    fake_machine.cc
    fakexen_library.cc
    frame_client.cc
    prerequisites.cc
    processes.cc
    run_vxs.cc
    shared_memory.cc
    small_mount.cc
    stock_daemon.cc
    stock_host.cc
    store_dump.cc
    temp_dir.cc
    vxenstored_process.cc
    wire_client.cc
  LINK vxs_base vxs_default_paths vxs_fake_machine vxs_test_status util)

vxs_test_library(vxs_test_toolstack
  SOURCES
    toolstack/backends.cc
    toolstack/drivers.cc
    toolstack/guest.cc
    toolstack/recorder.cc
    toolstack/watcher.cc
    toolstack/xenopsd.cc
  LINK vxs_test_support)

# Each of these libraries depends on one part of the product.

vxs_test_library(vxs_test_env
  SOURCES
    store/fault_env.cc
  LINK vxs_base)
vxs_optimise(vxs_test_env)

vxs_test_library(vxs_test_tree
  SOURCES store/tree_model.cc
  LINK vxs_tree)

vxs_test_library(vxs_test_journal
  SOURCES
    store/local_tail.cc
    store/state_changes.cc
    store/workload.cc
  LINK vxs_journal vxs_test_env)

vxs_test_library(vxs_test_history
  SOURCES
    history/busy_history.cc
    history/git_tool.cc
    history/layout_repo.cc
    history/repository.cc
    history/sample_history.cc
    history/scenario.cc
    history/tree_image.cc
  LINK vxs_history vxs_history_writer vxs_test_support)

vxs_test_library(vxs_test_oracle
  SOURCES transactions/oracle.cc
  LINK vxs_transactions)
vxs_optimise(vxs_test_oracle)

vxs_test_library(vxs_test_session
  SOURCES daemon/session_area.cc
  LINK vxs_server)

vxs_test_library(vxs_test_supervisor
  SOURCES supervisor/supervised.cc
  LINK vxs_runtime vxs_test_support)

# The supervisor without the rest of vxenstored, for fake_daemon.
vxs_test_program(test_supervisor
  SOURCES supervisor/test_supervisor.cc
  LINK vxs_supervisor)

# Implements only the daemon's side of the supervisor protocol.
vxs_test_program(fake_daemon
  SOURCES supervisor/fake_daemon.cc
  LINK vxs_supervisor)

# Runs a program without the system calls that were added after Linux 4.19.
vxs_test_program(old_kernel
  SOURCES old_kernel.cc)

# Makes the daemon see a different boot ID, clock and amount of free space.
vxs_preload_library(other_boot other_boot.cc)

# Simulates a disk that stalls periodically.
vxs_preload_library(slow_disk slow_disk.cc)

# The programs that simulated_host.py and the aged store need, for RUNS.
add_custom_target(simulated_host)
add_dependencies(simulated_host fakexen guest-relay other_boot vxenstored vxs)
