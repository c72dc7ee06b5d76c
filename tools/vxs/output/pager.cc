#include "tools/vxs/output/pager.hh"

#include <fcntl.h>
#include <langinfo.h>
#include <sys/wait.h>
#include <unistd.h>

#include <atomic>
#include <clocale>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "store/base/process_exit.hh"
#include "store/base/subprocess.hh"

namespace vxs::tools {
namespace {

std::atomic<pid_t> pager_pid{0};  // global because the signal handler needs it

/// Returns the configured pager, or "" for none.
std::string pager_command() {
  for (const char* const name : {"VXS_PAGER", "PAGER"}) {
    if (const char* const value = std::getenv(name)) {
      return std::string_view(value) == "cat" ? "" : value;
    }
  }
  const char* const term = std::getenv("TERM");
  return term == nullptr || std::string_view(term) == "dumb" ? "" : "less";
}

/// Whether the locale is installed and uses UTF-8. "" names the one that the environment selects.
bool is_utf8_locale(const char* name) {
  auto* const locale = ::newlocale(LC_ALL_MASK, name, nullptr);
  if (locale == nullptr) return false;
  const bool is_utf8 = std::string_view(::nl_langinfo_l(CODESET, locale)) == "UTF-8";
  ::freelocale(locale);
  return is_utf8;
}

/// Starts `command` with `input` as its standard input. Returns its pid, or 0 on failure.
pid_t spawn_pager(const std::string& command, int input) {
  std::vector<std::string> args{command};
  if (command.find_first_of("|&;<>()$`\\\"' \t\n*?[#~=") != std::string::npos) {
    // The trap keeps the shell alive when Ctrl-C is typed in the pager. Status 127 means that the
    // program was not found.
    args = {"/bin/sh", "-c", "trap : INT QUIT\n" + command + "\n[ $? -ne 127 ] || exec cat"};
  }
  Subprocess::Options options{.arguments = args, .descriptors = {{STDIN_FILENO, input}}};
  // The output is UTF-8 in every locale. Other pagers than less follow only the locale, and some
  // hosts have no C.UTF-8. LESSCHARSET would override the user's LESSCHARDEF.
  if (std::getenv("LESSCHARSET") == nullptr && std::getenv("LESSCHARDEF") == nullptr)
    options.environment["LESSCHARSET"] = "utf-8";
  if (!is_utf8_locale("") && is_utf8_locale("C.UTF-8")) options.environment["LC_ALL"] = "C.UTF-8";
  auto pager = Subprocess::start(options);
  return pager ? std::move(*pager).release() : 0;
}

/// Returns the pager's wait status, or 0 if there is no pager.
int wait_for_pager() {
  const pid_t pid = pager_pid;
  const int status = pid == 0 ? 0 : reap_child(pid).value_or(0);
  pager_pid = 0;
  return status;
}

/// Delays termination until the pager has exited. Otherwise the pager and the user's shell would
/// both read from the terminal.
void terminate_after_pager(int signal) {
  ::close(STDOUT_FILENO);
  ::close(STDERR_FILENO);
  wait_for_pager();
  std::signal(signal, SIG_DFL);
  std::raise(signal);
}

/// Makes `fd` a copy of `target`. Returns a copy of the original `fd`, or -1 if nothing changed.
int redirect_descriptor(int fd, int target) {
  const int saved = ::fcntl(fd, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
  if (saved >= 0) ::dup2(target, fd);
  return saved;
}

void restore_descriptor(int fd, int saved) {
  if (saved < 0) return;
  ::dup2(saved, fd);
  ::close(saved);
}

}  // namespace

Pager::Pager() {
  const std::string command = pager_command();
  if (command.empty()) return;
  const auto pipe = make_pipe();
  if (!pipe) return;
  // F: exit if the output fits on one screen. R: show colours. X: do not clear the screen. K: exit
  // at Ctrl-C, which would otherwise leave an empty pager in place of a long command.
  ::setenv("LESS", "FRXK", /*overwrite=*/0);
  pager_pid = spawn_pager(command, pipe->read_end.get());
  if (pager_pid == 0) return;
  saved_stdout_ = redirect_descriptor(STDOUT_FILENO, pipe->write_end.get());
  if (::isatty(STDERR_FILENO) == 1) {
    saved_stderr_ = redirect_descriptor(STDERR_FILENO, pipe->write_end.get());
  }
  for (const int signal : {SIGINT, SIGQUIT, SIGTERM, SIGHUP}) {
    std::signal(signal, terminate_after_pager);
  }
}

Pager::~Pager() {
  restore_descriptor(STDOUT_FILENO, saved_stdout_);
  restore_descriptor(STDERR_FILENO, saved_stderr_);
  if (const int status = wait_for_pager(); WIFEXITED(status) && WEXITSTATUS(status) != 0) {
    std::fprintf(stderr, "vxs: warning: the pager exited with status %d; try --no-pager\n",
                 WEXITSTATUS(status));
  }
}

}  // namespace vxs::tools
