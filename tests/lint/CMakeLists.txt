set(VXS_TIER lint)

# The product's #include lines follow its libraries, and there are no cycles.
vxs_add_test(check_layers COMMAND ${PROJECT_SOURCE_DIR}/tools/dev/check-layers)

# Only store/xen spells the paths of Xen's toolstacks and drivers, and only store/base replaces files
# and lays out tables.
vxs_add_test(xen_paths PYTHON xen_paths_test.py)

# Only the C++ code names, parses and formats the pool's keys in etcd.
vxs_add_test(etcd_records PYTHON etcd_records_test.py)

# No behaviour depends on the wording of a message, and no hint is lost.
vxs_add_test(check_wording COMMAND ${PROJECT_SOURCE_DIR}/tools/dev/check-wording)

# Every conformance item has a test or a reason for not having one.
vxs_add_test(conformance_doc COMMAND ${PROJECT_SOURCE_DIR}/tools/dev/conformance-doc --check)

# The files, functions and tests mentioned in the documentation exist.
vxs_add_test(docs_check COMMAND ${PROJECT_SOURCE_DIR}/tools/dev/docs-check)

# The generated parts of docs/reference match their sources.
vxs_add_test(rendered_reference COMMAND ${PROJECT_SOURCE_DIR}/tools/dev/render-reference --check)

# docs/demo.html was generated from the present sources of the web UI.
vxs_add_test(demo_sources PYTHON demo_test.py)

# The patches in tests/fuzz/defects apply together, and cover every advisory.
vxs_add_test(planted_defects PYTHON planted_defects_test.py)

# The mutation operators work, and each verdict on a mutant is valid.
vxs_add_test(mutants COMMAND env PYTHONPATH=${PROJECT_SOURCE_DIR}/tests/mutants
  /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/mutants_test.py)

# docs/reference/metrics.md lists every metric, problem and alert.
vxs_add_test(metrics_doc PYTHON metrics_doc_test.py)

# Third-party files have copyright entries, and the packaging files agree on versions and dates.
vxs_add_test(packaging PYTHON packaging_test.py)

# Each sleep in a test states its reason, and the Python tests use the shared fixtures.
vxs_add_test(sleeps PYTHON sleeps_test.py)

# A finding in a new source, header, test or Python module fails the lint.
vxs_add_test(lint_new PYTHON lint_new_test.py)

# The summary of tools/check reports the skipped tests.
vxs_add_test(run_ctest PYTHON run_ctest_test.py)

# tools/check tests pools if it can, installs no service, and otherwise reports what is missing.
vxs_add_test(check_setup PYTHON check_setup_test.py)

# The scripts that run on a Xen host avoid the constructs that bash 4.2 lacks.
vxs_add_test(old_bash PYTHON old_bash_test.py)

# The quickstart needs no test library, shares its objects with tools/check and rejects old tools.
vxs_add_test(quickstart_setup
  PYTHON quickstart_setup_test.py)

# The release gate resumes and reports failures.
vxs_add_test(gate COMMAND env PYTHONPATH=${PROJECT_SOURCE_DIR}/tests/gate
  /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/gate_test.py)
