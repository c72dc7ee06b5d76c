#include "tools/vxs/report_file/temporary_history.hh"

#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <filesystem>

#include "store/base/subprocess.hh"

namespace vxs::tools {
namespace {

/// A rescue system may lack /tmp, so the current directory is the last resort.
Result<std::string> make_private_directory() {
  for (const char* parent : std::array<const char*, 3>{std::getenv("TMPDIR"), "/tmp", "."}) {
    if (parent == nullptr || *parent == '\0') continue;
    std::string path = std::string(parent) + "/vxs-history-XXXXXX";
    if (::mkdtemp(path.data()) != nullptr) return path;
  }
  return with_hint(os_error("cannot create a temporary directory", errno),
                   "set TMPDIR to a writable directory");
}

/// After a signal, the parent waits for its pager, which waits for the end of its input.
void close_pager_input() {
  struct stat output {};
  struct stat errors {};
  if (::fstat(STDOUT_FILENO, &output) == 0 && ::fstat(STDERR_FILENO, &errors) == 0 &&
      output.st_dev == errors.st_dev && output.st_ino == errors.st_ino)
    ::close(STDERR_FILENO);
  ::close(STDOUT_FILENO);
}

}  // namespace

Result<std::unique_ptr<TemporaryHistory>> TemporaryHistory::create() {
  return create(make_private_directory);
}

Result<std::unique_ptr<TemporaryHistory>> TemporaryHistory::create(
    const std::function<Result<std::string>()>& make_directory) {
  // The directory must never exist without its remover, which keeps the signals blocked.
  sigset_t all, previous;
  ::sigfillset(&all);
  ::pthread_sigmask(SIG_BLOCK, &all, &previous);
  auto created =
      make_directory().and_then([](std::string path) -> Result<std::unique_ptr<TemporaryHistory>> {
        auto history = std::make_unique<TemporaryHistory>(std::move(path));
        VXS_TRY(history->start_remover());
        return history;
      });
  ::pthread_sigmask(SIG_SETMASK, &previous, nullptr);
  return created;
}

Result<void> TemporaryHistory::start_remover() {
  Pipe pipe = VXS_TRY(make_pipe());
  remover_ = ::fork();
  if (remover_ < 0) return os_error("cannot start a process", errno);
  if (remover_ > 0) {
    lifeline_ = std::move(pipe.write_end);
    return {};
  }
  ::setsid();
  pipe.write_end.reset();
  if (pipe.read_end.get() > STDERR_FILENO) close_pager_input();
  char byte = 0;
  while (::read(pipe.read_end.get(), &byte, 1) < 0 && errno == EINTR) {
  }
  std::error_code ignored;
  std::filesystem::remove_all(path_, ignored);
  ::_exit(0);
}

TemporaryHistory::~TemporaryHistory() {
  std::error_code ignored;
  if (!is_kept_) std::filesystem::remove_all(path_, ignored);
  if (remover_ <= 0) return;
  ::kill(remover_, SIGKILL);
  ::waitpid(remover_, nullptr, 0);
}

}  // namespace vxs::tools
