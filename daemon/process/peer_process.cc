#include "daemon/process/peer_process.hh"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <string_view>
#include <system_error>
#include <thread>
#include <utility>

#include "daemon/process/signals.hh"
#include "protocol/escape.hh"
#include "store/base/descriptor.hh"
#include "store/base/numbers.hh"
#include "store/base/text.hh"

namespace vxs::process {
namespace {

Descriptor open_proc_file(pid_t pid, std::string_view name) {
  const std::string path = fmt::format("/proc/{}/{}", pid, name);
  return Descriptor(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
}

/// Returns the first 1,024 bytes of a file without the trailing newline, or "" on failure.
std::string read_start(const Descriptor& file) {
  std::array<char, 1024> text{};
  const ssize_t length = file ? ::pread(file.get(), text.data(), text.size(), 0) : 0;
  if (length <= 0) return {};
  std::string content(text.data(), static_cast<std::size_t>(length));
  if (content.ends_with('\n')) content.pop_back();
  return content;
}

std::string read_proc_file(pid_t pid, std::string_view name) {
  return read_start(open_proc_file(pid, name));
}

struct ProcessStat {
  pid_t parent = 0;
  std::string command;
};

/// /proc/PID/stat has the form "812 (name) S 790 …", where the name can contain any character.
ProcessStat read_stat(pid_t pid) {
  const std::string stat = read_proc_file(pid, "stat");
  constexpr std::size_t kPpidOffset = 4;  // length of ") S "
  const std::size_t name_begin = stat.find('(') + 1;
  const std::size_t name_end = stat.rfind(')');
  if (name_end == std::string::npos || name_end + kPpidOffset > stat.size()) return {};
  std::string_view fields = std::string_view(stat).substr(name_end + kPpidOffset);
  return {consume_integer<pid_t>(fields).value_or(0),
          stat.substr(name_begin, name_end - name_begin)};
}

/// Returns the last service or scope in the process's cgroup path, for example "ssh.service" for
/// "0::/system.slice/ssh.service".
std::string read_systemd_unit(pid_t pid) {
  const std::string groups = read_proc_file(pid, "cgroup");
  std::string_view unit;
  for (std::string_view rest = groups; !rest.empty();) {
    const std::string_view name = rest.substr(0, rest.find_first_of("/\n"));
    rest.remove_prefix(std::min(rest.size(), name.size() + 1));
    if (name.ends_with(".service") || name.ends_with(".scope")) unit = name;
  }
  constexpr std::size_t kMaxLength = 64;
  return std::string(unit.substr(0, std::min(unit.find(' '), kMaxLength)));
}

bool is_shell(std::string_view name) noexcept {
  return name == "sh" || name == "bash" || name == "dash" || name == "ksh" || name == "zsh";
}

/// Returns true if the options at the start of a shell's arguments include -c.
bool has_inline_command(std::string_view arguments) {
  consume_until(arguments, '\0');
  while (arguments.starts_with('-')) {
    const std::string_view word = consume_until(arguments, '\0');
    if (!word.starts_with("--") && word.find('c') != std::string_view::npos) return true;
  }
  return false;
}

/// Returns the options of an interpreter that take no argument and are still followed by a script.
/// Returns "" for any other program.
std::string_view interpreter_flags(std::string_view name) noexcept {
  if (is_shell(name)) return "aefluvx";
  if (name.starts_with("python")) return "bBEIOPqsSuv";
  return name == "perl" || name == "ruby" ? "wT" : "";
}

/// Replaces the name of an interpreter by that of its script. Other arguments may be secret, so the
/// name stays after any unknown option, such as -c.
std::string name_after_script(std::string_view arguments, std::string name) {
  constexpr std::size_t kMaxNameBytes = 15;  // As for a script that the kernel starts.
  const std::string_view flags = interpreter_flags(name);
  std::string_view rest = arguments;
  consume_until(rest, '\0');
  std::string_view word = consume_until(rest, '\0');
  while (word.size() > 1 && word.front() == '-' &&
         word.find_first_not_of(flags, 1) == std::string_view::npos) {
    word = consume_until(rest, '\0');
  }
  if (word.starts_with('-') || word.starts_with('+') || word.starts_with("/dev/")) return name;
  word = word.substr(word.rfind('/') + 1, kMaxNameBytes);
  return word.empty() ? name : std::string(word);
}

/// Returns true for a program that runs a command for its own parent, and waits for it.
bool is_command_wrapper(std::string_view name) noexcept {
  return name == "timeout" || name == "flock" || name == "xargs" || name == "sudo" ||
         name == "time";
}

}  // namespace

std::string read_command_name(pid_t pid) { return read_proc_file(pid, "comm"); }

std::string ScriptNames::read_arguments(pid_t pid) {
  constexpr std::chrono::milliseconds kTimeout{250};
  const auto is_ready = [this](std::chrono::milliseconds timeout) {
    return arguments_.wait_for(timeout) == std::future_status::ready;
  };
  if (arguments_.valid() && !is_ready({})) return {};
  std::packaged_task<std::string()> task([path = fmt::format("{}/{}/cmdline", proc_dir_, pid)] {
    return read_start(Descriptor(::open(path.c_str(), O_RDONLY | O_CLOEXEC)));
  });
  auto result = task.get_future();
  try {
    const ScopedSignalBlock blocked;
    std::thread(std::move(task)).detach();
  } catch (const std::system_error&) {
    return {};
  }
  arguments_ = std::move(result);
  return is_ready(kTimeout) ? arguments_.get() : std::string();
}

std::string ScriptNames::resolve(pid_t pid, std::string command,
                                 std::chrono::milliseconds max_age) {
  if (interpreter_flags(command).empty()) return command;
  Entry& entry = recent_.at(static_cast<std::size_t>(pid) % recent_.size());
  const auto now = std::chrono::steady_clock::now();
  if (entry.pid != pid || entry.command != command || now - entry.read_at >= max_age) {
    const std::string arguments = read_arguments(pid);
    entry = {pid, command, name_after_script(arguments, command), now,
             is_shell(command) && has_inline_command(arguments)};
  }
  return entry.script;
}

bool ScriptNames::is_inline_shell(pid_t pid, const std::string& name) const {
  const Entry& entry = recent_.at(static_cast<std::size_t>(pid) % recent_.size());
  return entry.pid == pid && entry.command == name && entry.is_inline_shell;
}

std::string CommandNameReader::read(pid_t pid) {
  if (pid == pid_) {
    // The file refers to a process, not to its pid, so this fails if the pid has been reused.
    if (std::string name = read_start(file_); !name.empty())
      return scripts_.resolve(pid, std::move(name));
  }
  pid_ = pid;
  file_ = open_proc_file(pid, "comm");
  return scripts_.resolve(pid, read_start(file_));
}

pid_t read_parent_pid(pid_t pid) { return read_stat(pid).parent; }

// The login and the unit cannot be cached per parent: the children of systemd or sshd differ in
// both.
std::string describe_parent(pid_t pid, uid_t uid, CommandNameReader& parent_names) {
  struct stat process {};
  if (::stat(fmt::format("/proc/{}", pid).c_str(), &process) != 0 || process.st_uid != uid) {
    return {};
  }
  constexpr std::string_view kUnsetLoginUid = "4294967295";  // (uid_t)-1: no login session
  std::string text;
  if (const std::string login = read_proc_file(pid, "loginuid");
      !login.empty() && login != kUnsetLoginUid) {
    text += "login=" + login + ' ';
  }
  if (const std::string unit = read_systemd_unit(pid); !unit.empty()) {
    text += "unit=" + protocol::escaped(unit) + ' ';
  }
  pid_t parent = read_parent_pid(pid);
  if (parent == 0) return text.substr(0, text.size() - (text.empty() ? 0 : 1));
  constexpr int kMaxWrappers = 4;
  std::string name = parent_names.read(parent);
  for (int i = 0; i < kMaxWrappers && is_command_wrapper(name); ++i) {
    const pid_t caller = read_parent_pid(parent);
    if (caller == 0) break;
    parent = caller;
    name = parent_names.read(parent);
  }
  return text + fmt::format("pid={} command={}", parent, protocol::escaped(name));
}

CallingProcess find_calling_process(pid_t pid, ScriptNames& scripts) {
  constexpr int kMaxAncestors = 8;
  constexpr std::chrono::seconds kMaxNameAge{5};
  CallingProcess caller;
  bool is_found = false;
  ProcessStat child = read_stat(pid);
  for (int i = 0; i < kMaxAncestors && child.parent > 1; ++i) {
    pid = child.parent;
    ProcessStat ancestor = read_stat(pid);
    // A subshell has the command and the script of its parent, but a new pid each time.
    if (is_found && (ancestor.command.empty() || ancestor.command != child.command)) break;
    std::string name = scripts.resolve(pid, ancestor.command, kMaxNameAge);
    if (is_found && name != caller.command) break;
    caller = {pid, std::move(name)};
    if (!scripts.is_inline_shell(pid, caller.command) && !is_command_wrapper(caller.command))
      is_found = true;
    child = std::move(ancestor);
  }
  return caller;
}

}  // namespace vxs::process
