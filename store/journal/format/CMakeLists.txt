vxs_library(vxs_journal_format
  SOURCES
    checkpoint_format.cc
    record_codec.cc
    segment_format.cc
    system_codec.cc
  LINK vxs_base vxs_journal vxs_protocol vxs_state vxs_tree)

# The generated classes. Only record_codec.cc and its tests include them.
protobuf_generate_cpp(proto_sources proto_headers record.proto)
add_library(vxs_journal_proto STATIC ${proto_sources} ${proto_headers})
target_include_directories(vxs_journal_proto SYSTEM PUBLIC ${CMAKE_CURRENT_BINARY_DIR})
target_link_libraries(vxs_journal_proto PUBLIC protobuf::libprotobuf-lite)
target_link_libraries(vxs_journal_format PRIVATE vxs_journal_proto)
add_dependencies(generated_headers vxs_journal_proto)
# The Impl classes have members of file-local types, which g++ accepts only in a main source file.
set_source_files_properties(record_codec.cc PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
