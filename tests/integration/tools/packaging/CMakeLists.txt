vxs_add_test(enable_script COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/enable_test.py)
