vxs_library(vxs_history_protocol
  SOURCES
    channel.cc
    snapshot.cc
  LINK vxs_base vxs_journal_checkpoint vxs_protocol vxs_state vxs_tree)

# The generated classes. Only source files include them.
protobuf_generate_cpp(proto_sources proto_headers history.proto)
add_library(vxs_history_proto STATIC ${proto_sources} ${proto_headers})
target_include_directories(vxs_history_proto SYSTEM PUBLIC ${CMAKE_CURRENT_BINARY_DIR})
target_link_libraries(vxs_history_proto PUBLIC protobuf::libprotobuf-lite)
target_link_libraries(vxs_history_protocol PUBLIC vxs_history_proto)
add_dependencies(generated_headers vxs_history_proto)
