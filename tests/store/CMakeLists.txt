vxs_test(store_base_test
  SOURCES base_bytes_test.cc base_numbers_test.cc base_result_test.cc base_subprocess_test.cc
    base_text_test.cc
  LINK vxs_base)

vxs_test(store_tree_test
  SOURCES tree_test.cc tree_large_test.cc tree_model.cc
  LINK vxs_store)

vxs_test(store_tree_model_test
  SOURCES tree_model_test.cc tree_model.cc
  LINK vxs_store rapidcheck rapidcheck_gtest)

# The same tree with 3-bit name hashes, to force hash collisions.
set(tree_sources child_index child_order child_set node perm_set tree)
list(TRANSFORM tree_sources PREPEND ${CMAKE_SOURCE_DIR}/store/tree/)
list(TRANSFORM tree_sources APPEND .cc)
add_library(vxs_store_colliding STATIC ${tree_sources})
target_link_libraries(vxs_store_colliding PUBLIC vxs_flags)
target_compile_definitions(vxs_store_colliding PUBLIC VXS_TREE_HASH_BITS=3)
vxs_test(store_tree_collision_test
  SOURCES tree_model_test.cc tree_large_test.cc tree_model.cc
  LINK vxs_store_colliding rapidcheck rapidcheck_gtest)

# Replaces operator new to inject allocation failures.
vxs_test(store_tree_memory_test
  SOURCES tree_memory_test.cc tree_failing_new.cc tree_model.cc
  LINK vxs_store)

foreach(folder journal history diagnosis migration)
  if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/${folder}/CMakeLists.txt)
    add_subdirectory(${folder})
  endif()
endforeach()
