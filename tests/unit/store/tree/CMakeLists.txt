vxs_test(tree_test
  SOURCES tree_test.cc
  LINK vxs_test_tree
  LABELS sanitize)

# Replaces operator new to inject allocation failures.
vxs_test(tree_memory_test
  SOURCES
    tree_failing_new.cc
    tree_memory_test.cc
  LINK vxs_test_tree)
vxs_replaces_operator_new(tree_memory_test)
