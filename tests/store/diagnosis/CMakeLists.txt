# Tests the rules of `vxs why` on hand-written event sequences. tests/scenario uses recorded ones.
vxs_test(store_diagnosis_test
  SOURCES device_rules_test.cc healthy_test.cc scenario.cc
  LINK vxs_tool_diagnosis_rules)
