vxs_test(tree_integration_test
  SOURCES
    tree_large_test.cc
    tree_model_test.cc
  LINK vxs_test_tree rapidcheck rapidcheck_gtest
  LABELS sanitize_long
  SANITIZERS_SKIP TreeLarge.*)

# The same tests on a copy of the tree that has 3-bit name hashes, to force collisions.
get_target_property(tree_sources vxs_tree SOURCES)
list(FILTER tree_sources INCLUDE REGEX ^tree/)
list(TRANSFORM tree_sources PREPEND ${PROJECT_SOURCE_DIR}/store/)
vxs_library(vxs_colliding_tree SOURCES ${tree_sources} LINK vxs_base vxs_protocol)
target_compile_definitions(vxs_colliding_tree PUBLIC VXS_TREE_HASH_BITS=3)

vxs_test(tree_collision_test
  SOURCES
    tree_large_test.cc
    tree_model_test.cc
    ${PROJECT_SOURCE_DIR}/tests/support/store/tree_model.cc
  LINK vxs_colliding_tree rapidcheck rapidcheck_gtest
  LABELS sanitize_long
  SANITIZERS_SKIP TreeLarge.*)
