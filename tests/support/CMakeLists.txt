
add_library(vxs_default_paths_object OBJECT default_paths.c)
target_compile_definitions(vxs_default_paths_object PRIVATE BUILD_DIR="${CMAKE_BINARY_DIR}" SOURCE_DIR="${CMAKE_SOURCE_DIR}")
add_library(vxs_default_paths INTERFACE)
target_link_libraries(vxs_default_paths INTERFACE $<TARGET_OBJECTS:vxs_default_paths_object>)

vxs_library(vxs_test_support
  SOURCES child_process.cc daemon_ready.cc fake_guest.cc ext4_disk.cc fake_machine.cc fakexen_library.cc frame_client.cc
          small_mount.cc stock_daemon.cc supervised_daemon.cc temp_dir.cc vxenstored_process.cc
          wire_client.cc
  LINK vxs_fake_machine vxs_default_paths)

# Runs a program without the system calls that were added after Linux 4.19.
vxs_executable(old_kernel SOURCES old_kernel.cc)

# Preloaded library that simulates a disk that stalls periodically.
add_library(slow_disk SHARED slow_disk.cc)
target_link_libraries(slow_disk PRIVATE vxs_flags)

vxs_test(support_test
  SOURCES stock_daemon_test.cc stock_rings_test.cc vxenstored_process_test.cc wire_client_test.cc
  LINK vxs_test_support
  TIMEOUT 120)
add_dependencies(support_test fakexen)
if(TARGET vxenstored)
  add_dependencies(support_test vxenstored)
endif()
