#include "tools/vxs/context/source_options.hh"

#include <cstdlib>
#include <filesystem>

namespace vxs::tools {

tl::unexpected<Error> refuse_host(const CommonOptions& common, const std::string& reason) {
  return invalid("cannot use --host: " + reason,
                 "run it on " + common.host.substr(0, common.host.find('~')) + ", without --host");
}

bool is_file_source(const std::string& repository) {
  std::error_code ignored;
  const auto status = std::filesystem::status(repository, ignored);
  return repository == "-" ||
         (std::filesystem::exists(status) && !std::filesystem::is_directory(status));
}

Result<void> accept_source_options(CommonOptions& common, const Needs& needs) {
  const char* const variable = std::getenv(kRepositoryVariable);
  common.is_variable_set = variable != nullptr && *variable != '\0';
  const std::string reason = needs.subject == Subject::kOperands
                                 ? "this command reads only the files that its operands name"
                                 : "this command operates on a running system, not on a history";
  if ((!common.host.empty() || common.names_own_host) && !common.repository.empty())
    return invalid("cannot use --host with --repository: each selects a history");
  if (!common.host.empty()) {
    if (!common.state_dir.empty())
      return invalid("cannot use --host with --state-dir: each selects a history");
    if (needs.subject == Subject::kPool) {
      return invalid("cannot use --host: this command operates on the whole pool",
                     "to list the VMs of one host, run 'vxs pool vms --host NAME'");
    }
    if (needs.subject == Subject::kOperands) return invalid("cannot use --host: " + reason);
    if (needs.modifies) {
      auto refusal = refuse_host(common, "this command makes changes");
      if (needs.redacts) {
        refusal.value().hint += ". If it was removed or renamed, run 'vxs pool copies --delete " +
                                common.host.substr(0, common.host.find('~')) +
                                "' on a machine that runs etcd";
      }
      return refusal;
    }
    if (needs.subject == Subject::kHost) return refuse_host(common, reason);
  }
  if (!common.branch.empty() && common.repository.empty() && !common.is_variable_set)
    return invalid("cannot use --branch without --repository: it selects a branch of an archive");
  if (!common.repository.empty() && needs.subject != Subject::kHistory)
    return invalid("cannot use --repository: " + reason);
  if (needs.modifies && is_file_source(common.repository))
    return rejected("cannot use a report, a log or a dump: this command makes changes");
  if (!common.is_variable_set || common.names_history() || common.names_own_host ||
      needs.subject == Subject::kOperands)
    return {};
  // Do not fall back to this host: the user may expect the command to apply to the copy.
  const std::string unset = "to use this host, run 'unset VXS_REPOSITORY'";
  if (needs.subject != Subject::kHistory)
    return invalid("cannot use VXS_REPOSITORY: " + reason, unset);
  if (needs.modifies) {
    return invalid("cannot use VXS_REPOSITORY: this command makes changes",
                   "name the history with -R; " + unset);
  }
  common.repository = variable;
  common.uses_variable = true;
  return {};
}

std::vector<std::string> source_arguments(const CommonOptions& common, Subject subject) {
  std::vector<std::string> arguments;
  const auto add = [&](const char* option, const std::string& path) {
    if (path.empty()) return;
    arguments.emplace_back(option);
    arguments.push_back(path.starts_with('-') && path != "-" ? "./" + path : path);
  };
  if (subject != Subject::kOperands) add("--config", common.config);
  if (subject == Subject::kHistory || subject == Subject::kHost)
    add("--state-dir", common.state_dir);
  if (subject == Subject::kHistory) {
    add("-R", common.repository);
    add("--host", common.host);
    add("--branch", common.branch);
    if (common.trust_index) arguments.emplace_back("--trust-index");
  }
  return arguments;
}

CommonOptions with_absolute_paths(CommonOptions common) {
  for (std::string* const path : {&common.config, &common.state_dir, &common.repository}) {
    std::error_code error;
    const auto absolute = std::filesystem::absolute(*path, error);
    if (!path->empty() && *path != "-" && !error) *path = absolute;
  }
  return common;
}

}  // namespace vxs::tools
