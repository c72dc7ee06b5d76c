#include "daemon/app/journal_end.hh"

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

namespace vxs::daemon {

static_assert(std::is_trivially_copyable_v<JournalEnd>);

void JournalLoss::take_former(supervisor::Inheritance& inheritance) {
  file_ = inheritance.take(kJournalEndName);
  JournalEnd end;
  if (file_ && ::pread(file_.get(), &end, sizeof end, 0) == sizeof end) former_ = end;
}

void JournalLoss::forget_former() {
  if (!file_) return;
  if (supervisor_ != nullptr) supervisor_->release(kJournalEndName);
  file_.reset();
}

void JournalLoss::end_process(const store::LostRecords& lost, std::int64_t now_us, bool is_last) {
  const JournalEnd end{
      .lost = lost, .ended_us = now_us, .again = former_ && former_->just_now(now_us)};
  process::Descriptor file(::memfd_create(kJournalEndName, MFD_CLOEXEC));
  if (file && ::write(file.get(), &end, sizeof end) != sizeof end) file.reset();
  end_(is_last ? -1 : file.get());
}

void execute_again(int journal_end) {
  std::vector<std::string> words = supervisor::Client::own_words();
  if (words.empty()) return;
  words.insert(words.begin() + 1, "-N");
  std::vector<char*> arguments;
  for (auto& word : words) arguments.push_back(word.data());
  arguments.push_back(nullptr);
  // Build a new environment instead of calling setenv(), which would race with other threads.
  std::string variable = std::string(kJournalEndVariable) + "=" + std::to_string(journal_end);
  std::vector<char*> environment;
  for (char** entry = environ; *entry != nullptr; ++entry) environment.push_back(*entry);
  environment.push_back(variable.data());
  environment.push_back(nullptr);
  (void)::fcntl(journal_end, F_SETFD, 0);
  ::execve("/proc/self/exe", arguments.data(), environment.data());
}

void take_handed_over(supervisor::Inheritance& inheritance) {
  const char* variable = std::getenv(kJournalEndVariable);
  if (variable == nullptr) return;
  process::Descriptor file(std::atoi(variable));
  ::unsetenv(kJournalEndVariable);
  (void)::fcntl(file.get(), F_SETFD, FD_CLOEXEC);
  // After executing /proc/self/exe, the process name would otherwise be "exe".
  (void)::prctl(PR_SET_NAME, program_invocation_short_name);
  inheritance.descriptors.push_back({kJournalEndName, std::move(file)});
}

}  // namespace vxs::daemon
