#include "tools/vxs/context/source_options.hh"

#include <cstdlib>
#include <filesystem>

namespace vxs::tools {

Result<void> accept_source_options(CommonOptions& common, const Needs& needs) {
  const char* const variable = std::getenv(kRepositoryVariable);
  common.is_variable_set = variable != nullptr && *variable != '\0';
  const std::string reason = needs.subject == Subject::kOperands
                                 ? "this command reads only the files that its operands name"
                                 : "this command operates on a running system, not on a history";
  if (!common.repository.empty() && needs.subject != Subject::kHistory)
    return invalid("cannot use --repository: " + reason);
  std::error_code ignored;
  if (needs.modifies && std::filesystem::is_regular_file(common.repository, ignored))
    return rejected("cannot use a report or an archive: this command makes changes");
  if (!common.is_variable_set || common.names_history() || needs.subject == Subject::kOperands)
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
  return {};
}

std::vector<std::string> source_arguments(const CommonOptions& common, Subject subject) {
  std::vector<std::string> arguments;
  const auto add = [&](const char* option, const std::string& path) {
    if (path.empty()) return;
    arguments.emplace_back(option);
    arguments.push_back(path.starts_with('-') ? "./" + path : path);
  };
  if (subject != Subject::kOperands) add("--config", common.config);
  if (subject == Subject::kHistory || subject == Subject::kHost)
    add("--state-dir", common.state_dir);
  if (subject == Subject::kHistory) {
    add("-R", common.repository);
    if (common.trust_index) arguments.emplace_back("--trust-index");
  }
  return arguments;
}

CommonOptions with_absolute_paths(CommonOptions common) {
  for (std::string* const path : {&common.config, &common.state_dir, &common.repository}) {
    std::error_code error;
    const auto absolute = std::filesystem::absolute(*path, error);
    if (!path->empty() && !error) *path = absolute;
  }
  return common;
}

}  // namespace vxs::tools
