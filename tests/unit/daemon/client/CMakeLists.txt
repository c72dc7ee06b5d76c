vxs_test(client_test
  SOURCES
    lists_test.cc
    status_test.cc
  LINK vxs_client
  LABELS sanitize)
