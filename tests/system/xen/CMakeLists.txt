# Tests only the harness's result checking. The emulation itself downloads packages and takes
# minutes, so it is run by tests/system/xen/run as part of .ci/run.
add_test(NAME xen_harness_test COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/harness_test.py)
