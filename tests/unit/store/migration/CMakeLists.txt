vxs_test(migration_test
  SOURCES
    export_test.cc
    import_test.cc
    round_trip_test.cc
    stream/dump_reader_test.cc
    stream/golden_stream_test.cc
    stream/hostile_stream_test.cc
    stream/samples.cc
    stream/stream_properties_test.cc
    stream/watch_layout_test.cc
  LINK vxs_migration rapidcheck rapidcheck_gtest
  LABELS sanitize)
