# The life-cycle model of a VM, and the rules that diagnose it. They perform no I/O.
vxs_library(vxs_tool_diagnosis_model
  SOURCES
    device_record.cc
    device_rules.cc
    diagnosis.cc
    findings.cc
    lifecycle.cc
    node_role.cc
    operations.cc
    permission.cc
    silence.cc
    vm_rules.cc
  LINK vxs_base vxs_history_format vxs_protocol vxs_tool_output vxs_tree)
