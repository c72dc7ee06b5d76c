vxs_test(daemon_client_test
  SOURCES lists_test.cc status_text_test.cc
  LINK vxs_client)
