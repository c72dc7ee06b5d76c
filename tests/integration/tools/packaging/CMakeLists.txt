vxs_add_test(enable_script PYTHON enable_test.py)
