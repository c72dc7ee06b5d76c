vxs_test(conventions_test
  SOURCES
    device_test.cc
    place_test.cc
  LINK vxs_conventions
  LABELS sanitize)
