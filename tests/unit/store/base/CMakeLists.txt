vxs_test(base_test
  SOURCES
    byte_size_test.cc
    bytes_test.cc
    checksum_line_test.cc
    crc32c_test.cc
    duration_test.cc
    keep_free_test.cc
    numbers_test.cc
    replace_file_test.cc
    result_test.cc
    subprocess_test.cc
    table_test.cc
    text_test.cc
  LINK vxs_test_env vxs_test_support
  LABELS sanitize)
