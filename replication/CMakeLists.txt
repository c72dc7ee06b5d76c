# Replication to etcd (see README.md). The replication logic is always built. The etcd client and
# the executable are built only if gRPC is available.
vxs_library(vxs_replication
  SOURCES mirror/journal_mirror.cc mirror/journal_chunks.cc mirror/journal_restorer.cc
    vms/fleet_vms.cc vms/domain_monitor.cc vms/vm_entry.cc vms/vm_list.cc
    leader/leader.cc leader/leader_key.cc
  LINK vxs_journal nlohmann_json::nlohmann_json PkgConfig::xenstore fmt::fmt Threads::Threads)

find_package(gRPC CONFIG QUIET)
find_program(VXS_GRPC_PLUGIN grpc_cpp_plugin)
if(NOT gRPC_FOUND OR NOT VXS_GRPC_PLUGIN)
  message(STATUS "vxenstored-replicate is not built: it needs libgrpc++-dev and protobuf-compiler-grpc")
  return()
endif()

set(generated ${CMAKE_CURRENT_BINARY_DIR}/etcd.pb.cc ${CMAKE_CURRENT_BINARY_DIR}/etcd.grpc.pb.cc)
add_custom_command(
  OUTPUT ${generated} ${CMAKE_CURRENT_BINARY_DIR}/etcd.pb.h ${CMAKE_CURRENT_BINARY_DIR}/etcd.grpc.pb.h
  COMMAND protobuf::protoc --cpp_out=${CMAKE_CURRENT_BINARY_DIR} --grpc_out=${CMAKE_CURRENT_BINARY_DIR}
    --plugin=protoc-gen-grpc=${VXS_GRPC_PLUGIN} -I${CMAKE_CURRENT_SOURCE_DIR}/etcd etcd.proto
  DEPENDS etcd/etcd.proto VERBATIM)
# Built as one translation unit, because parsing gRPC's headers dominates the compile time.
add_library(vxs_etcd STATIC etcd/client.cc ${generated})
vxs_unite(vxs_etcd)
target_include_directories(vxs_etcd SYSTEM PRIVATE ${CMAKE_CURRENT_BINARY_DIR})
target_link_libraries(vxs_etcd PUBLIC vxs_flags PRIVATE gRPC::grpc++ protobuf::libprotobuf-lite fmt::fmt)

vxs_executable(vxenstored-replicate
  SOURCES app/pools.cc
    app/config_file.cc app/mirror_command.cc app/driver.cc app/fleet_list.cc app/fleet_open.cc
    app/fleet_bootstrap.cc app/fleet_vms.cc app/lease_socket.cc app/main.cc app/options.cc app/os.cc
    app/serve_command.cc app/ha_directories.cc app/status_file.cc app/stores.cc app/vm_publisher.cc app/leader_marker.cc
    ../tools/vxs/daemon_status.cc
    ../tools/vxs/json.cc
    ../tools/vxs/open_store.cc
  LINK vxs_replication vxs_etcd vxs_config vxs_process vxs_logging CLI11::CLI11
    nlohmann_json::nlohmann_json PkgConfig::xenstore spdlog::spdlog fmt::fmt Threads::Threads)
vxs_runs_seldom(vxenstored-replicate)
