add_subdirectory(etcd)
add_subdirectory(leader)
add_subdirectory(mirror)
add_subdirectory(vms)

# The replication logic above is always built. The etcd client and the program need gRPC.
find_package(gRPC CONFIG QUIET)
find_program(VXS_GRPC_PLUGIN grpc_cpp_plugin)
if(gRPC_FOUND AND VXS_GRPC_PLUGIN)
  add_subdirectory(grpc)
  add_subdirectory(app)
else()
  message(STATUS "vxenstored-replicate is not built: it needs libgrpc++-dev and protobuf-compiler-grpc")
endif()
