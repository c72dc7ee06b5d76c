# Install rules, also used to build the packages (tools/packaging). The systemd units, manual pages
# and scripts assume the prefix /usr.
if(CMAKE_INSTALL_PREFIX_INITIALIZED_TO_DEFAULT)
  set_property(CACHE CMAKE_INSTALL_PREFIX PROPERTY VALUE /usr)
endif()
include(GNUInstallDirs)
include(VxsDocs)

install(TARGETS vxenstored vxenstored-history
  DESTINATION ${CMAKE_INSTALL_SBINDIR})
install(TARGETS vxs DESTINATION ${CMAKE_INSTALL_BINDIR})
install(PROGRAMS systemd/vxenstored-archive tools/packaging/vxenstored-enable
  tools/packaging/vxenstored-disable TYPE SBIN)
if(TARGET vxenstored-replicate)
  install(TARGETS vxenstored-replicate vxenstored-copy DESTINATION ${CMAKE_INSTALL_SBINDIR})
  install(PROGRAMS systemd/vxenstored-replicate-wait DESTINATION lib/vxenstored)
  install(PROGRAMS replication/setup/pool-setup DESTINATION lib/vxenstored)
  install(DIRECTORY replication/setup/pool_setup DESTINATION lib/vxenstored
    FILES_MATCHING PATTERN "*.py" PATTERN __pycache__ EXCLUDE)
  # `cmake --install --prefix` sets the prefix after the configuration, and only /usr implies /etc.
  install(CODE "
    string(REGEX REPLACE \"^/usr/?$\" \"\" root \"\${CMAKE_INSTALL_PREFIX}\")
    file(INSTALL \"${PROJECT_SOURCE_DIR}/replication/locks/block-pool\" TYPE PROGRAM
      DESTINATION \"\${root}/etc/xen/scripts\")")
  # Pacemaker searches only /usr/lib/ocf.
  install(PROGRAMS replication/locks/Xen DESTINATION lib/ocf/resource.d/vxenstored)
endif()
# Optional static replacements for the programs above.
if(TARGET static_programs)
  install(TARGETS vxenstored-static vxenstored-history-static
    DESTINATION ${CMAKE_INSTALL_SBINDIR} COMPONENT static EXCLUDE_FROM_ALL)
  install(TARGETS vxs-static DESTINATION ${CMAKE_INSTALL_BINDIR} COMPONENT static EXCLUDE_FROM_ALL)
endif()

foreach(section 1 5 8)
  install(DIRECTORY docs/man/ DESTINATION ${CMAKE_INSTALL_MANDIR}/man${section}
    FILES_MATCHING PATTERN "*.${section}" PATTERN vxs-json.5 EXCLUDE)
endforeach()
install(FILES ${VXS_DOCS_DIR}/vxs-json.5 DESTINATION ${CMAKE_INSTALL_MANDIR}/man5)

install(FILES tools/vxs/completion/vxs
  DESTINATION ${CMAKE_INSTALL_DATADIR}/bash-completion/completions)
install(FILES tools/vxs/completion/vxs.fish
  DESTINATION ${CMAKE_INSTALL_DATADIR}/fish/vendor_completions.d)
if(EXISTS /etc/debian_version)
  install(FILES tools/vxs/completion/_vxs
    DESTINATION ${CMAKE_INSTALL_DATADIR}/zsh/vendor-completions)
else()
  install(FILES tools/vxs/completion/_vxs DESTINATION ${CMAKE_INSTALL_DATADIR}/zsh/site-functions)
endif()

# systemd searches lib on every architecture, so these do not use CMAKE_INSTALL_LIBDIR.
install(DIRECTORY systemd/ DESTINATION lib/systemd/system
  FILES_MATCHING PATTERN "*.service" PATTERN "*.timer")
install(PROGRAMS systemd/create-users systemd/git-as-owner systemd/launch
  DESTINATION lib/vxenstored)
install(FILES tools/packaging/host.sh DESTINATION lib/vxenstored)
install(FILES systemd/vxenstored.sysusers.conf DESTINATION lib/sysusers.d RENAME vxenstored.conf)
install(FILES systemd/vxenstored.tmpfiles.conf DESTINATION lib/tmpfiles.d RENAME vxenstored.conf)

install(DIRECTORY ${VXS_DOCS_DIR}/installed/ TYPE DOC)
install(FILES ${VXS_DOCS_DIR}/vxs.schema.json DESTINATION ${CMAKE_INSTALL_DATADIR}/vxenstored)
install(PROGRAMS tools/xenstore-domain/build tools/xenstore-domain/init
  DESTINATION ${CMAKE_INSTALL_DATADIR}/vxenstored/xenstore-domain)
install(FILES tools/wireshark/xenstore.lua DESTINATION ${CMAKE_INSTALL_LIBDIR}/wireshark/plugins)
