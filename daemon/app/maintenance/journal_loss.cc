#include "daemon/app/maintenance/journal_loss.hh"

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

#include "store/base/checksum_line.hh"
#include "store/base/numbers.hh"

namespace vxs::daemon {

static_assert(std::is_trivially_copyable_v<JournalLossMarker>);

void JournalLossHandler::load_previous(supervisor::InheritedState& inherited) {
  file_ = inherited.take(kJournalLossName);
  JournalLossMarker marker;
  std::string bytes(sizeof marker + kChecksumLineBytes, '\0');
  const ssize_t size = file_ ? ::pread(file_.get(), bytes.data(), bytes.size(), 0) : -1;
  if (size < 0) return;
  bytes.resize(static_cast<std::size_t>(size));
  // A corrupt marker could discard acknowledged records, so it is ignored.
  const CheckedContents file = verify_checksum(bytes);
  if (file.is_corrupt() || file.contents.size() != sizeof marker) return;
  std::memcpy(&marker, file.contents.data(), sizeof marker);
  previous_ = marker;
}

void JournalLossHandler::release_previous() {
  if (!file_) return;
  if (supervisor_ != nullptr) supervisor_->release(kJournalLossName);
  file_.reset();
}

void JournalLossHandler::exit_process(const store::LostRecords& lost, std::int64_t now_us,
                                      bool is_final) {
  const JournalLossMarker marker{
      .lost = lost, .exit_time_us = now_us, .repeated = previous_ && previous_->is_recent(now_us)};
  Descriptor file(::memfd_create(kJournalLossName, MFD_CLOEXEC));
  const std::string bytes = with_checksum({reinterpret_cast<const char*>(&marker), sizeof marker});
  if (file && ::write(file.get(), bytes.data(), bytes.size()) != std::ssize(bytes)) file.reset();
  exit_function_(is_final ? -1 : file.get());
}

void reexec_self(int marker_fd) {
  std::vector<std::string> command_line = supervisor::current_args();
  if (command_line.empty()) return;
  command_line.insert(command_line.begin() + 1, "-N");
  std::vector<char*> arguments;
  arguments.reserve(command_line.size() + 1);
  for (auto& argument : command_line) arguments.push_back(argument.data());
  arguments.push_back(nullptr);
  // Build a new environment instead of calling setenv(), which would race with other threads.
  std::string variable = std::string(kJournalLossVariable) + "=" + std::to_string(marker_fd);
  std::vector<char*> environment;
  for (char** entry = environ; *entry != nullptr; ++entry) environment.push_back(*entry);
  environment.push_back(variable.data());
  environment.push_back(nullptr);
  (void)::fcntl(marker_fd, F_SETFD, 0);
  // A confined process cannot execute a path.
  const Descriptor program(::open("/proc/self/exe", O_PATH | O_CLOEXEC));
  ::fexecve(program.get(), arguments.data(), environment.data());
}

void adopt_reexec_marker(supervisor::InheritedState& inherited) {
  const char* variable = std::getenv(kJournalLossVariable);
  if (variable == nullptr) return;
  Descriptor file(parse_integer<int>(variable).value_or(-1));
  ::unsetenv(kJournalLossVariable);
  (void)::fcntl(file.get(), F_SETFD, FD_CLOEXEC);
  // After executing /proc/self/exe, the process name would otherwise be "exe".
  (void)::prctl(PR_SET_NAME, program_invocation_short_name);
  inherited.descriptors.push_back({kJournalLossName, std::move(file)});
}

}  // namespace vxs::daemon
