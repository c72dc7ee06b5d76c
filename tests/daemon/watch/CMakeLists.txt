vxs_test(daemon_watch_index_test
  SOURCES watch_index_test.cc watch_model_test.cc
  LINK vxs_server rapidcheck rapidcheck_gtest)
