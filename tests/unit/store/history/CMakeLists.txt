vxs_test(history_test
  SOURCES
    age_clock_test.cc
    blame_test.cc
    commit_message_test.cc
    git_path_test.cc
    history_message_test.cc
    history_quota_test.cc
    meta_file_test.cc
    object_hasher_test.cc
    missing_periods_test.cc
    query_cache_test.cc
    revision_test.cc
    squash_policy_test.cc
    tree_view_test.cc
  LINK vxs_test_history
  LABELS sanitize)
