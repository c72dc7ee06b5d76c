# Runs at every build (cmake -P) and writes OUTPUT from the template INPUT, unless it is up to date.
# VERSION is the release. The commit comes from Git, or from the file .commit in a source archive.
if(EXISTS ${SOURCE_DIR}/.git)
  execute_process(COMMAND git describe --always --abbrev=12 --exclude=* --dirty=.dirty
    WORKING_DIRECTORY ${SOURCE_DIR} OUTPUT_VARIABLE commit OUTPUT_STRIP_TRAILING_WHITESPACE
    ERROR_QUIET)
else()
  file(STRINGS ${SOURCE_DIR}/.commit commit REGEX "^[0-9a-f]+(\\.dirty)?$")
endif()
if(commit)
  string(APPEND VERSION +g${commit})
endif()
configure_file(${INPUT} ${OUTPUT} @ONLY)
