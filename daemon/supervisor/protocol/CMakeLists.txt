vxs_library(vxs_supervisor_protocol
  SOURCES
    channel.cc
    handover.cc
    message.cc
    permit.cc
    role.cc
  LINK vxs_base)
