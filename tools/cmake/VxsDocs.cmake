# The target `docs` completes the documents that are partly derived from the code, and collects the
# documentation for installation. It writes to BUILD_DIR/docs.
find_program(VXS_PYTHON python3 REQUIRED NO_CMAKE_FIND_ROOT_PATH)
set(VXS_DOCS_DIR ${PROJECT_BINARY_DIR}/docs)

add_custom_command(
  OUTPUT ${VXS_DOCS_DIR}/vxs.schema.json ${VXS_DOCS_DIR}/vxs-json.5 ${VXS_DOCS_DIR}/metrics.md
  COMMAND ${VXS_PYTHON} ${PROJECT_SOURCE_DIR}/tools/dev/schema-doc ${VXS_DOCS_DIR}
  DEPENDS tools/dev/schema-doc docs/schema/vxs.schema.json docs/man/vxs-json.5
    docs/reference/metrics.md daemon/client/status.hh daemon/client/daemon_status.def
    daemon/client/replicator_status.def
  VERBATIM)

file(GLOB_RECURSE vxs_test_sources CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/tests/*.cc)
add_custom_command(
  OUTPUT ${VXS_DOCS_DIR}/conformance.md
  COMMAND ${VXS_PYTHON} ${PROJECT_SOURCE_DIR}/tools/dev/conformance-doc ${VXS_DOCS_DIR}
  DEPENDS tools/dev/conformance-doc docs/internals/conformance.md ${vxs_test_sources}
  VERBATIM)

file(GLOB_RECURSE vxs_documents CONFIGURE_DEPENDS
  ${PROJECT_SOURCE_DIR}/docs/[A-Za-z]* ${PROJECT_SOURCE_DIR}/tools/monitoring/[A-Za-z]*)
add_custom_command(
  OUTPUT ${VXS_DOCS_DIR}/installed/README.md
  COMMAND ${VXS_PYTHON} ${PROJECT_SOURCE_DIR}/tools/packaging/collect-docs ${VXS_DOCS_DIR}
  DEPENDS tools/packaging/collect-docs README.md CHANGELOG.md SECURITY.md ${vxs_documents}
    ${VXS_DOCS_DIR}/vxs.schema.json ${VXS_DOCS_DIR}/conformance.md
  VERBATIM)

add_custom_target(docs DEPENDS ${VXS_DOCS_DIR}/installed/README.md)
# A build of only the programs can then be installed, and the tests of vxs find the schema.
add_dependencies(vxs docs)
