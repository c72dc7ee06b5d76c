# Install rules, also used to build the packages (tools/packaging). The systemd units, manual pages
# and scripts assume the prefix /usr.
if(CMAKE_INSTALL_PREFIX_INITIALIZED_TO_DEFAULT)
  set_property(CACHE CMAKE_INSTALL_PREFIX PROPERTY VALUE /usr)
endif()

install(TARGETS vxenstored vxenstored-supervise DESTINATION sbin)
install(TARGETS vxs DESTINATION bin)
install(PROGRAMS systemd/vxenstored-archive tools/packaging/vxenstored-enable tools/packaging/vxenstored-disable
  DESTINATION sbin)
# Optional static replacements for the binaries above.
if(TARGET static_programs)
  install(TARGETS vxenstored-static vxenstored-supervise-static DESTINATION sbin COMPONENT static EXCLUDE_FROM_ALL)
  install(TARGETS vxs-static DESTINATION bin COMPONENT static EXCLUDE_FROM_ALL)
endif()
if(TARGET vxenstored-replicate)
  install(TARGETS vxenstored-replicate DESTINATION sbin)
endif()

install(DIRECTORY tools/man/ DESTINATION share/man/man1 FILES_MATCHING PATTERN "*.1")
install(DIRECTORY tools/man/ DESTINATION share/man/man5 FILES_MATCHING PATTERN "*.5")
install(DIRECTORY tools/man/ DESTINATION share/man/man8 FILES_MATCHING PATTERN "*.8")
install(FILES tools/completion/vxs DESTINATION share/bash-completion/completions)
install(FILES tools/completion/vxs.fish DESTINATION share/fish/vendor_completions.d)
if(EXISTS /etc/debian_version)
  install(FILES tools/completion/_vxs DESTINATION share/zsh/vendor-completions)
else()
  install(FILES tools/completion/_vxs DESTINATION share/zsh/site-functions)
endif()
install(DIRECTORY systemd/ DESTINATION lib/systemd/system
  FILES_MATCHING PATTERN "*.service" PATTERN "*.timer")
install(FILES systemd/vxenstored.tmpfiles.conf DESTINATION lib/tmpfiles.d RENAME vxenstored.conf)
install(FILES docs/vxenstored.toml.example DESTINATION share/doc/vxenstored/examples)
install(FILES docs/README.md docs/tutorial.md DESTINATION share/doc/vxenstored)
install(DIRECTORY docs/how-to docs/reference docs/explanation docs/internals
  DESTINATION share/doc/vxenstored)
install(FILES tools/schema/vxs.schema.json DESTINATION share/vxenstored)
install(DIRECTORY tools/monitoring DESTINATION share/doc/vxenstored)
install(FILES tools/wireshark/xenstore.lua DESTINATION lib/${CMAKE_LIBRARY_ARCHITECTURE}/wireshark/plugins)
