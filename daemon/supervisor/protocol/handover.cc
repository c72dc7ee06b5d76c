#include "daemon/supervisor/protocol/handover.hh"

#include <fcntl.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <string_view>

#include "daemon/supervisor/protocol/role.hh"
#include "store/base/c_strings.hh"
#include "store/base/crash_point.hh"
#include "store/base/read_text.hh"
#include "store/base/text.hh"

namespace vxs::supervisor {
namespace {

// A plan is serialised as NUL-terminated strings: the marker, alternating keys and values, and the
// marker again.
constexpr std::string_view kMarker = "vxenstored-hand-over-1";
constexpr std::size_t kMaxBytes = 1U << 20;

void append_field(std::string& text, std::string_view field) {
  text.append(field);
  text.push_back('\0');
}

/// Prepares the signal mask, descriptors and files for an exec. The destructor, which runs only if
/// the exec did not happen, undoes the changes.
class ScopedExecState {
 public:
  ScopedExecState() {
    sigset_t empty_set;
    ::sigemptyset(&empty_set);
    ::sigprocmask(SIG_SETMASK, &empty_set, &mask_);
  }
  ~ScopedExecState() {
    ::sigprocmask(SIG_SETMASK, &mask_, nullptr);
    for (const auto& [fd, flags] : inherited_) {
      (void)::fcntl(fd, F_SETFD, FD_CLOEXEC);
      (void)::fcntl(fd, F_SETFL, flags);
    }
    for (auto it = renamed_.rbegin(); it != renamed_.rend(); ++it) {
      (void)::rename(it->second.c_str(), it->first.c_str());
    }
  }
  ScopedExecState(const ScopedExecState&) = delete;
  ScopedExecState& operator=(const ScopedExecState&) = delete;

  bool inherit(int fd) {
    const int flags = ::fcntl(fd, F_GETFL);
    if (flags < 0 || ::fcntl(fd, F_SETFD, 0) != 0) return false;
    inherited_.emplace_back(fd, flags);
    return ::fcntl(fd, F_SETFL, flags & ~O_NONBLOCK) == 0;
  }
  bool rename(const std::pair<std::string, std::string>& names) {
    if (::rename(names.first.c_str(), names.second.c_str()) != 0) return false;
    renamed_.push_back(names);
    return true;
  }

 private:
  sigset_t mask_{};
  std::vector<std::pair<int, int>> inherited_;  ///< Descriptors and their original status flags.
  std::vector<std::pair<std::string, std::string>> renamed_;
};

bool binary_unchanged(const HandoverPlan& plan) {
  struct stat status {};
  return plan.identity.empty() ||
         (::stat(plan.file.c_str(), &status) == 0 && file_identity(status) == plan.identity);
}

}  // namespace

std::string file_identity(const struct stat& status) {
  std::string text;
  for (const auto number :
       {static_cast<std::int64_t>(status.st_dev), static_cast<std::int64_t>(status.st_ino),
        static_cast<std::int64_t>(status.st_size), static_cast<std::int64_t>(status.st_mtim.tv_sec),
        static_cast<std::int64_t>(status.st_mtim.tv_nsec)}) {
    text += std::to_string(number) + ' ';
  }
  return text;
}

Result<Descriptor> write_handover_plan(const HandoverPlan& plan) {
  std::string text;
  append_field(text, kMarker);
  const auto add = [&text](std::string_view key, std::string_view value) {
    append_field(text, key);
    append_field(text, value);
    return value.find('\0') == std::string_view::npos;
  };
  bool valid = add("file", plan.file);
  if (!plan.identity.empty()) valid &= add("identity", plan.identity);
  for (const auto& value : plan.arguments) valid &= add("argument", value);
  for (const auto& name : plan.descriptors) valid &= add("descriptor", name);
  for (const auto& [from, to] : plan.renames) {
    valid &= add("from", from);
    valid &= add("to", to);
  }
  append_field(text, kMarker);
  if (!valid || text.size() > kMaxBytes) {
    return rejected("invalid handover plan: it is too large or contains a NUL byte");
  }
  Descriptor file(::memfd_create("hand-over", MFD_CLOEXEC));
  if (!file) return os_error("cannot write the handover plan", errno);
  if (::write(file.get(), text.data(), text.size()) != static_cast<ssize_t>(text.size())) {
    return os_error("cannot write the handover plan", errno);
  }
  return file;
}

std::optional<HandoverPlan> read_handover_plan(int fd) {
  struct stat status {};
  if (::fstat(fd, &status) != 0 || status.st_size <= 0 ||
      static_cast<std::size_t>(status.st_size) > kMaxBytes) {
    return std::nullopt;
  }
  std::string text(static_cast<std::size_t>(status.st_size), '\0');
  if (::pread(fd, text.data(), text.size(), 0) != status.st_size) return std::nullopt;
  std::string_view remaining = text;
  const auto next_field = [&remaining]() -> std::optional<std::string> {
    const auto end = remaining.find('\0');
    if (end == std::string_view::npos) return std::nullopt;
    std::string result(remaining.substr(0, end));
    remaining.remove_prefix(end + 1);
    return result;
  };
  if (next_field() != kMarker) return std::nullopt;
  HandoverPlan plan;
  for (;;) {
    const auto key = next_field();
    if (key == kMarker) break;
    const auto value = key ? next_field() : std::nullopt;
    if (!value) return std::nullopt;
    if (key == "file") plan.file = *value;
    if (key == "identity") plan.identity = *value;
    if (key == "argument") plan.arguments.push_back(*value);
    if (key == "descriptor") plan.descriptors.push_back(*value);
    if (key == "from") plan.renames.emplace_back(*value, std::string());
    if (key == "to" && !plan.renames.empty()) plan.renames.back().second = *value;
  }
  if (!remaining.empty() || !plan.file.starts_with('/') || plan.arguments.empty()) {
    return std::nullopt;
  }
  return plan;
}

void remove_staged_files(const HandoverPlan& plan) noexcept {
  for (const auto& [staged, name] : plan.renames) ::unlink(staged.c_str());
}

Error exec_handover(const HandoverPlan& plan, const std::function<int(const std::string&)>& find,
                    std::vector<std::string> variables) {
  ScopedExecState exec_state;
  for (const auto& name : plan.descriptors) {
    if (!exec_state.inherit(find(name)))
      return {.message = "cannot hand over descriptor '" + name + "': not open"};
  }
  std::vector<std::string> args = plan.arguments;
  for (char** entry = environ; *entry != nullptr; ++entry) {
    if (!std::string_view(*entry).starts_with("VXENSTORED_")) variables.emplace_back(*entry);
  }
  VXS_CRASH_POINT("supervisor-exec-prepared");
  if (!binary_unchanged(plan))
    return {.message = plan.file + " has changed since it was validated"};
  for (const auto& names : plan.renames) {
    if (exec_state.rename(names)) continue;
    return os_error("cannot rename " + names.first, errno).value();
  }
  VXS_CRASH_POINT("supervisor-renamed");
  ::execve(plan.file.c_str(), c_strings(args).data(), c_strings(variables).data());
  return os_error("cannot run " + plan.file, errno).value();
}

std::string upgraded_binary_path() {
  char target[4096];
  const ssize_t size = ::readlink("/proc/self/exe", target, sizeof(target));
  std::string file(target, static_cast<std::size_t>(std::max<ssize_t>(size, 0)));
  constexpr std::string_view kDeletedSuffix = " (deleted)";
  if (file.ends_with(kDeletedSuffix)) file.resize(file.size() - kDeletedSuffix.size());
  struct stat running {};
  struct stat installed {};
  const bool replaced = ::stat("/proc/self/exe", &running) == 0 &&
                        ::stat(file.c_str(), &installed) == 0 &&
                        file_identity(running) != file_identity(installed);
  return replaced ? file : std::string();
}

std::vector<std::string> current_args() {
  const std::string text = read_text("/proc/self/cmdline").value_or("");
  std::vector<std::string> args;
  for (std::string_view rest = text; !rest.empty();) args.emplace_back(consume_until(rest, '\0'));
  return args;
}

Error exec_supervisor(const std::string& file, int channel, std::vector<std::string> variables) {
  std::vector<std::string> args = current_args();
  variables.push_back(std::string(kRoleVariable) + '=' +
                      Role{Role::Kind::kReexecutedSupervisor, channel}.to_text());
  for (char** entry = environ; *entry != nullptr; ++entry) variables.emplace_back(*entry);
  (void)::fcntl(channel, F_SETFD, 0);
  ::execve(file.c_str(), c_strings(args).data(), c_strings(variables).data());
  auto error = os_error("cannot run " + file, errno).value();
  (void)::fcntl(channel, F_SETFD, FD_CLOEXEC);
  return error;
}

}  // namespace vxs::supervisor
