vxs_test(base_test
  SOURCES
    byte_size_test.cc
    crc32c_test.cc
    keep_free_test.cc
  LINK vxs_base vxs_test_env vxs_test_support
  LABELS sanitize)
