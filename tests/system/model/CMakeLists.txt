# The rule for a restore of a pool, checked by Spin.
vxs_add_test(restore_model PYTHON restore_test.py)
