vxs_add_test(answers
  PYTHON answers_test.py
  RUNS simulated_host vxs)

vxs_add_test(answer_limits
  PYTHON limits_test.py
  RUNS simulated_host vxs)

vxs_add_test(saved_files
  PYTHON saved_files_test.py
  RUNS vxs)
