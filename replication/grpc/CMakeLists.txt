vxs_library(vxs_replication_grpc
  SOURCES
    client.cc
  LINK vxs_base vxs_replication_etcd)

set(generated etcd.pb.cc etcd.pb.h etcd.grpc.pb.cc etcd.grpc.pb.h)
add_custom_command(OUTPUT ${generated}
  COMMAND protobuf::protoc --cpp_out=. --grpc_out=. --plugin=protoc-gen-grpc=${VXS_GRPC_PLUGIN}
    -I${CMAKE_CURRENT_SOURCE_DIR} etcd.proto
  DEPENDS etcd.proto VERBATIM)
add_library(vxs_etcd_proto STATIC ${generated})
target_include_directories(vxs_etcd_proto SYSTEM PUBLIC ${CMAKE_CURRENT_BINARY_DIR})
target_link_libraries(vxs_etcd_proto PUBLIC gRPC::grpc++ protobuf::libprotobuf-lite)
target_link_libraries(vxs_replication_grpc PRIVATE vxs_etcd_proto)
add_dependencies(generated_headers vxs_etcd_proto)
set_target_properties(vxs_replication_grpc PROPERTIES DISABLE_PRECOMPILE_HEADERS ON)  # gRPC adds -pthread
