# The journal (write-ahead log): Env, records, segments, checkpoints and recovery.
vxs_library(vxs_journal
  SOURCES
    batch_writer.cc
    checkpoint_format.cc
    checkpoint_location.cc
    checkpoint_reader.cc
    checkpoint_writer.cc
    disk_journal.cc
    file_journal.cc
    format.cc
    journal.cc
    journal_core.cc
    journal_scan.cc
    load_state.cc
    mapped_journal.cc
    record_decoder.cc
    record_encoder.cc
    recovery.cc
    recovery_report.cc
    segment_preparer.cc
    segment_scan.cc
    segment_store.cc
    state_decoder.cc
    state_encoder.cc
    system_codec.cc
    tail.cc
    unreadable.cc
  LINK vxs_base vxs_protocol vxs_state vxs_tree)

# protoc-generated classes for the record format, for tests and for tools that print records.
protobuf_generate_cpp(record_pb_sources record_pb_headers record.proto)
add_library(vxs_journal_proto STATIC ${record_pb_sources})
target_include_directories(vxs_journal_proto SYSTEM PUBLIC ${CMAKE_CURRENT_BINARY_DIR})
target_link_libraries(vxs_journal_proto PUBLIC protobuf::libprotobuf)
