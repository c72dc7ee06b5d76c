vxs_library(vxs_migration_stream
  SOURCES
    dump_reader.cc
    records.cc
    stream_reader.cc
    stream_writer.cc
    watch_layout.cc
  LINK vxs_base vxs_protocol)
