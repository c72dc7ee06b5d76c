add_subdirectory(etcd)
add_subdirectory(leader)
add_subdirectory(locks)
add_subdirectory(mirror)
add_subdirectory(proxy)
add_subdirectory(vms)

# The replication logic above is always built. The etcd client and the program need gRPC.
find_package(gRPC CONFIG QUIET)
find_program(VXS_GRPC_PLUGIN grpc_cpp_plugin)
if(gRPC_FOUND AND VXS_GRPC_PLUGIN)
  # gRPC's libraries do not call protobuf; only its headers do, and the lite runtime serves them.
  # Remove the full runtime, which would be a second copy.
  get_target_property(grpc_libraries gRPC::grpc++ INTERFACE_LINK_LIBRARIES)
  list(REMOVE_ITEM grpc_libraries protobuf::libprotobuf)
  set_target_properties(gRPC::grpc++ PROPERTIES INTERFACE_LINK_LIBRARIES "${grpc_libraries}")
  add_subdirectory(grpc)
  add_subdirectory(app)
else()
  message(STATUS "vxenstored-replicate is not built: it needs libgrpc++-dev and protobuf-compiler-grpc")
endif()
