# The daemon's components are libraries, so that tests can link them. app/ builds the executable.
foreach(folder host session xen server supervisor transport history update app)
  add_subdirectory(${folder})
endforeach()
