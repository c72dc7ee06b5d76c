// `vxs git`: runs Git on the history through systemd/git-as-owner, which is compiled in.
#include <csignal>
#include <string>
#include <utility>
#include <vector>

#include "store/base/subprocess.hh"
#include "tools/vxs/commands/commands.hh"
#include "tools/vxs/context/exit_code.hh"

namespace vxs::tools {
namespace {

constexpr const char* kGitAsOwner =
#include "git-as-owner.inc"
    ;

struct GitOptions {
  std::vector<std::string> arguments;
};

int run(Context& context, const GitOptions& options) {
  std::vector<std::string> arguments = options.arguments;
  if (arguments.empty()) return report(context, invalid("missing Git command"));
  CommonOptions common = context.common;
  // `git clone` and `git fetch` append the path of the repository to this command.
  if (arguments.size() > 1 && arguments.front() == "upload-pack") {
    common.repository = std::exchange(arguments.back(), ".");
  }
  const auto repository = open_history({common, context.out});
  if (!repository) return report(context, repository.error());
  arguments.insert(arguments.begin(),
                   {"bash", "--norc", "-c", kGitAsOwner, "vxs", repository->path()});
  auto git = Subprocess::start({.arguments = std::move(arguments)});
  if (!git) return report(context, git.error());
  const int status = shell_status(git->wait());
  return status == 128 + SIGPIPE ? kExitOk : status;
}

}  // namespace

Command git_command() {
  Command command("git",
                  "Run a Git command on the history\n\n"
                  "Git runs as the user that owns the repository, and ignores the repository's "
                  "configuration and hooks. Exits with the status of Git.");
  command.forwarded_arguments = &command.runs<GitOptions>(run).arguments;
  command.supports_json = false;
  command.use_pager();
  command.examples = {"vxs git log --graph --oneline",
                      "GIT_DEFAULT_REF_FORMAT=files git clone -u 'vxs git upload-pack' "
                      "xen1:/var/lib/vxenstored/history.git"};
  return command;
}

}  // namespace vxs::tools
