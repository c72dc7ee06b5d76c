# Tests only the harness's result checking. The emulation itself downloads packages and takes
# minutes, so ctest does not run it: use tests/system/xen/run.
vxs_add_test(xen_harness_test PYTHON harness_test.py)
