# What each release has stored still opens. pool_backup_test.py runs in the system tier.
vxs_add_test(released_samples
  PYTHON samples_test.py
  RUNS simulated_host)
