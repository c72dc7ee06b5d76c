// `vxs git`: runs Git on the history through systemd/git-as-owner, which is compiled in.
#include <fmt/format.h>
#include <poll.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <filesystem>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "store/base/error_text.hh"
#include "store/base/shell_text.hh"
#include "store/base/subprocess.hh"
#include "store/base/text.hh"
#include "store/history/format/complete_part.hh"
#include "tools/vxs/commands/commands.hh"
#include "tools/vxs/context/exit_code.hh"

namespace vxs::tools {
namespace {

constexpr const char* kGitAsOwner =
#include "git-as-owner.inc"
    ;

struct GitOptions {
  std::vector<std::string> arguments;

  /// `git clone` and `git fetch` append the path of the repository to upload-pack.
  [[nodiscard]] bool names_repository() const {
    return arguments.size() > 1 && arguments.front() == "upload-pack";
  }
};

/// Any other Git command may change the objects or the refs.
constexpr std::string_view kGitQueries =
    "archive blame cat-file count-objects describe diff diff-tree fast-export for-each-ref fsck "
    "grep log ls-tree merge-base name-rev rev-list rev-parse shortlog show show-branch show-ref";

Needs git_needs(const GitOptions& options) {
  if (options.names_repository()) return kReadsOperands;
  const auto is_among = [](std::string_view words, std::string_view word) {
    return std::ranges::count(split(words, ' '), word) != 0;
  };
  const auto end = options.arguments.end();
  auto name = options.arguments.begin();
  while (name != end && name->starts_with('-')) {
    const bool has_operand = is_among("-C -c --git-dir --namespace --work-tree", *name);
    std::ranges::advance(name, has_operand ? 2 : 1, end);
  }
  const auto only_lists = [&](std::string_view word) {
    return is_among("-a -l -r -v --list", word);
  };
  const bool is_query =
      name == end || is_among(kGitQueries, *name) ||
      (is_among("branch config tag", *name) && std::all_of(name + 1, end, only_lists));
  return is_query ? kReadsHistory : kModifiesWithHistory;
}

bool requests_git_colours(std::string_view argument) {
  return argument == "--color" || argument == "--color=always" || argument == "color.ui=always" ||
         argument.starts_with("--color-words");
}

/// Returns the length of the colour code that starts `text`, or 0. A guest can imitate these codes,
/// so they are only those of Git's default palette, which cannot conceal text.
std::size_t git_colour_length(std::string_view text) {
  std::string_view rest = text;
  if (!consume_prefix(rest, "\x1b[")) return 0;
  consume_prefix(rest, "1;");
  for (const char* code : {"m", "1m", "31m", "32m", "33m", "34m", "35m", "36m"}) {
    if (consume_prefix(rest, code)) return text.size() - rest.size();
  }
  return 0;
}

/// Copies one of Git's streams to an Output, which escapes it.
struct GitStream {
  Descriptor input;  ///< closed at the end of either side
  Output& out;
  bool has_colours = false;
  std::string pending{};

  void copy_available() {
    std::array<char, 16384> bytes{};
    const ssize_t size = ::read(input.get(), bytes.data(), bytes.size());
    if (size < 0 && errno == EINTR) return;
    if (size > 0) pending.append(bytes.data(), static_cast<std::size_t>(size));
    // Wait for the end of a line, so that no character or colour code is split.
    std::size_t ready = pending.rfind('\n') + 1;
    if (size <= 0 || pending.size() - ready > bytes.size()) ready = pending.size();
    for (std::string_view text(pending.data(), ready); !text.empty();) {
      const std::string_view part = text.substr(0, text.find('\x1b', 1));
      const std::size_t code = has_colours ? git_colour_length(part) : 0;
      out.write_raw(part.substr(0, code));
      out.write(part.substr(code));
      text.remove_prefix(part.size());
    }
    pending.erase(0, ready);
    out.flush();
    if (size <= 0 || !out.is_open()) input.reset();
  }
};

/// Returns Git's wait status. Output to a file or a pipe is not escaped, because it may be a pack.
Result<int> run_git_escaped(Subprocess::Options options, Output& out) {
  Pipe output = VXS_TRY(make_pipe());
  Pipe errors = VXS_TRY(make_pipe());
  if (out.is_terminal()) options.descriptors[STDOUT_FILENO] = output.write_end.get();
  options.descriptors[STDERR_FILENO] = errors.write_end.get();
  Subprocess git = VXS_TRY(Subprocess::start(options));
  output.write_end.reset();
  errors.write_end.reset();

  Output error_out(ColourMode::kNever, STDERR_FILENO);
  const bool has_colours = std::ranges::any_of(options.arguments, requests_git_colours);
  std::array streams{GitStream{std::move(output.read_end), out, has_colours},
                     GitStream{std::move(errors.read_end), error_out}};
  while (streams[0].input || streams[1].input) {
    std::array fds{pollfd{streams[0].input.get(), POLLIN, 0},
                   pollfd{streams[1].input.get(), POLLIN, 0}};
    if (::poll(fds.data(), fds.size(), -1) < 0) continue;  // EINTR or ENOMEM
    for (std::size_t i = 0; i < fds.size(); ++i) {
      if (fds[i].revents != 0) streams[i].copy_available();
    }
  }
  return git.wait();
}

/// Returns the arguments of env(1) that make Git see only the complete part of a copy.
std::vector<std::string> select_complete_part(const store::CompletePart& part) {
  std::string refs = "VXS_REFS=", shallow = "VXS_SHALLOW=";
  for (const auto& [name, id] : part.links.refs) refs += fmt::format("{} {}\n", id.hex(), name);
  for (const store::ObjectId& id : part.links.shallow) shallow += id.hex() + '\n';
  return {"env", refs, shallow};
}

/// Explains the commands that are unsuitable for a backup.
void print_backup_hint(const GitOptions& options, const reader::Repository& repository,
                       int status) {
  const std::vector<std::string>& arguments = options.arguments;
  const bool is_bundle = arguments.size() > 1 && arguments[0] == "bundle" &&
                         arguments[1] == "create" && !repository.shallow().empty();
  if (is_bundle)
    print_error("warning: this bundle cannot be cloned, because older history has expired");
  if (!is_bundle && (arguments[0] != "clone" || status == kExitOk)) return;
  std::error_code ignored;
  print_error(fmt::format(
      "{}to copy the history, run: git clone --mirror -u 'vxs git "
      "upload-pack' {} DIRECTORY",
      kHintLabel,
      shell_word("file://" + std::filesystem::absolute(repository.path(), ignored).string())));
}

int run(Context& context, const GitOptions& options) {
  std::vector<std::string> arguments = options.arguments;
  if (arguments.empty()) return report(context, invalid("missing Git command"));
  CommonOptions common = context.common;
  if (options.names_repository()) common.repository = std::exchange(arguments.back(), ".");
  Source source(common, kReadsOnlyRealHistory);
  const auto repository = open_history(
      {common, context.out, options.names_repository() ? source : context.source, context.limits});
  if (!repository) return report(context, repository.error());
  arguments.insert(arguments.begin(),
                   {"bash", "--norc", "-c", kGitAsOwner, "vxs", repository->path()});
  if (const store::CompletePart* const part = repository->complete_part()) {
    const auto prefix = select_complete_part(*part);
    arguments.insert(arguments.begin(), prefix.begin(), prefix.end());
  }
  const auto wait_status = run_git_escaped({.arguments = std::move(arguments)}, context.out);
  if (!wait_status) return report(context, wait_status.error());
  const int status = shell_status(*wait_status);
  print_backup_hint(options, *repository, status);
  return status == 128 + SIGPIPE ? kExitOk : status;
}

}  // namespace

Command git_command() {
  Command command("git",
                  "Run a Git command on the history\n\n"
                  "Git runs as the user that owns the repository, and ignores the repository's "
                  "configuration and hooks. Exits with the status of Git.");
  GitOptions& options = command.runs<GitOptions>(run);
  command.forwarded_arguments = &options.arguments;
  command.supports_json = false;
  command.use_pager();
  command.needs = [&options] { return git_needs(options).claiming(Claim::kOwnStatus); };
  command.examples = {"vxs git log --graph --oneline",
                      "GIT_DEFAULT_REF_FORMAT=files git clone -u 'vxs git upload-pack' "
                      "xen1:/var/lib/vxenstored/history.git"};
  return command;
}

}  // namespace vxs::tools
