vxs_library(vxs_replication_grpc
  SOURCES
    client.cc
    tcp_listener.cc
    tls.cc
    tunnel.cc
  LINK vxs_base vxs_client vxs_protocol vxs_replication_etcd vxs_replication_proxy)

foreach(name etcd tunnel)
  set(generated ${name}.pb.cc ${name}.pb.h ${name}.grpc.pb.cc ${name}.grpc.pb.h)
  add_custom_command(OUTPUT ${generated}
    COMMAND protobuf::protoc --cpp_out=. --grpc_out=. --plugin=protoc-gen-grpc=${VXS_GRPC_PLUGIN}
      -I${CMAKE_CURRENT_SOURCE_DIR} ${name}.proto
    DEPENDS ${name}.proto VERBATIM)
  add_library(vxs_${name}_proto STATIC ${generated})
  target_include_directories(vxs_${name}_proto SYSTEM PUBLIC ${CMAKE_CURRENT_BINARY_DIR})
  target_link_libraries(vxs_${name}_proto PUBLIC gRPC::grpc++ protobuf::libprotobuf-lite)
  target_link_libraries(vxs_replication_grpc PRIVATE vxs_${name}_proto)
  add_dependencies(generated_headers vxs_${name}_proto)
endforeach()
set_target_properties(vxs_replication_grpc PROPERTIES DISABLE_PRECOMPILE_HEADERS ON)  # gRPC adds -pthread
