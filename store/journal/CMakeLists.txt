# The journal (write-ahead log): Env, records, segments, checkpoints and recovery.
add_subdirectory(checkpoint)
add_subdirectory(format)
add_subdirectory(recovery)
add_subdirectory(writer)

vxs_library(vxs_journal
  SOURCES
    unreadable.cc
  LINK vxs_base vxs_protocol vxs_state vxs_tree)

# protoc-generated classes for the record format, for tests and for tools that print records.
protobuf_generate_cpp(record_pb_sources record_pb_headers format/record.proto)
add_library(vxs_journal_proto STATIC ${record_pb_sources})
target_include_directories(vxs_journal_proto SYSTEM PUBLIC ${CMAKE_CURRENT_BINARY_DIR})
target_link_libraries(vxs_journal_proto PUBLIC protobuf::libprotobuf)
