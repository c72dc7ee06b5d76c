# Rules that diagnose why a VM failed to start. They perform no I/O.
vxs_library(vxs_tool_diagnosis_rules
  SOURCES
    device_record.cc
    device_rules.cc
    diagnosis.cc
    permission.cc
  LINK vxs_history_format vxs_protocol)
