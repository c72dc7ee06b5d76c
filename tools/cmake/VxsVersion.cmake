# Runs at every build (cmake -P) and writes OUTPUT from the template INPUT, unless it is up to date.
# VERSION is the release. A source archive names its commit in the file .commit, which takes
# precedence over Git because a packager may have imported the archive into another repository.
file(STRINGS ${SOURCE_DIR}/.commit commit REGEX "^[0-9a-f]+(\\.dirty)?$")
if(NOT commit AND EXISTS ${SOURCE_DIR}/.git)
  # The checkout may belong to another user, as in a container. The build already trusts it.
  execute_process(
    COMMAND git -c safe.directory=* describe --always --abbrev=12 --exclude=* --dirty=.dirty
    WORKING_DIRECTORY ${SOURCE_DIR} OUTPUT_VARIABLE commit OUTPUT_STRIP_TRAILING_WHITESPACE
    ERROR_QUIET)
endif()
if(commit)
  string(APPEND VERSION +g${commit})
endif()
configure_file(${INPUT} ${OUTPUT} @ONLY)
