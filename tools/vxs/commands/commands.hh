// The commands of vxs. NAME_command() is defined in NAME.cc, and read_command() in ls.cc.
#pragma once

#include <vector>

#include "tools/vxs/cli/command.hh"

namespace vxs::tools {

Command blame_command();
Command diff_command();
Command export_command();
Command fsck_command();
Command git_command();
Command import_command();
Command ingest_command();
Command log_command();
Command ls_command();
Command metrics_command();
Command path_command();
Command pin_command();
Command pool_command();
Command quota_command();
Command read_command();
Command redact_command();
Command report_command();
Command restore_command();
Command show_command();
Command status_command();
Command stop_command();
Command top_command();
Command vms_command();
Command wait_command();
Command watches_command();
Command web_command();
Command why_command();

/// Returns the commands in the order in which `vxs help` lists them.
[[nodiscard]] inline std::vector<CommandGroup> all_commands() {
  return {
      {"Diagnose VMs", {vms_command, why_command, report_command, ingest_command}},
      {"Browse the history",
       {log_command, show_command, diff_command, blame_command, ls_command, read_command,
        top_command, path_command, git_command, web_command}},
      {"Work with the live store", {wait_command, watches_command, restore_command}},
      {"Monitor the daemon", {status_command, quota_command, metrics_command}},
      {"Manage the history and journal",
       {pin_command, redact_command, fsck_command, export_command, import_command, stop_command}},
      {"Work with several hosts", {pool_command}},
  };
}

}  // namespace vxs::tools
