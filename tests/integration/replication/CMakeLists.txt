vxs_test(replication_integration_test
  SOURCES
    domain_monitor_test.cc
    simulated_history.cc
    simulation.cc
    simulation_test.cc
  LINK vxs_replication vxs_test_env vxs_test_support
  RUNS fakexen vxenstored
  LABELS sanitize_long
  SANITIZERS_SKIP Simulation.*)
vxs_optimise(replication_integration_test)

# It finds vxenstored-copy in its own directory.
vxs_test_program(copy-driver SOURCES copy_driver.cc LINK vxs_replication)
set_target_properties(copy-driver PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/replication)
add_dependencies(copy-driver vxenstored-copy)
foreach(suite Following Holders Limits Faults Crashes Random)
  string(TOLOWER ${suite} name)
  vxs_add_test(follow_${name}
    PYTHON follow_test.py ${suite}
    RUNS copy-driver simulated_host)
endforeach()

# The Pacemaker agent, with stubs.
foreach(suite Start Names Mutations)
  string(TOLOWER ${suite} name)
  vxs_add_test(resource_agent_${name} PYTHON resource_agent_test.py ${suite})
endforeach()

# The check for etcdutl in the pool's set-up commands.
vxs_add_test(restore_tool PYTHON restore_tool_test.py)
