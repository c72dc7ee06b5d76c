vxs_test(client_test
  SOURCES
    lists_test.cc
    status_text_test.cc
  LINK vxs_client
  LABELS sanitize)
