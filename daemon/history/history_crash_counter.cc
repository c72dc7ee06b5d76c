#include "daemon/history/history_crash_counter.hh"

#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <unistd.h>

#include <cerrno>
#include <cstdint>
#include <functional>
#include <iterator>
#include <utility>

#include "store/base/descriptor.hh"

namespace vxs::daemon {

struct HistoryCrashCounter::FileData {
  std::uint64_t magic;
  std::uint64_t version;  ///< Hash of the program version.
  std::uint64_t crash_seq;
  std::uint64_t crash_count;
};

/// The file is updated with pwrite() instead of mmap(), because a store to a mapped page would
/// crash the daemon if the file were truncated or the disk were full.
struct HistoryCrashCounter::State {
  FileData data{};
  Seq position = kOpening;
  Descriptor file{};

  /// Async-signal-safe. If the write fails, the crash is not counted.
  void write() const noexcept { (void)!::pwrite(file.get(), &data, sizeof data, 0); }
};

namespace {

constexpr std::uint64_t kMagic = 0x3268736172636876;  // "vhcrash2" in little-endian order
constexpr std::size_t kStackBytes = 64 << 10;
constexpr int kSignals[] = {SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGABRT};

// These are globals because a signal handler takes no context argument.
thread_local HistoryCrashCounter::State* thread_state = nullptr;
struct sigaction previous_handlers[std::size(kSignals)];

void restore_handler(int signo) {
  for (std::size_t i = 0; i < std::size(kSignals); ++i) {
    if (kSignals[i] == signo) ::sigaction(signo, &previous_handlers[i], nullptr);
  }
}

/// Returns true if the signal came from a fault in this thread or from its call to abort().
bool is_caused_by_thread(int signo, const siginfo_t& info) {
  return signo == SIGABRT ? info.si_code == SI_TKILL : info.si_code > 0;
}

/// Counts the crash and restores the previous handler. After this function returns, the faulting
/// instruction or abort() raises the signal again, and the previous handler receives it.
void handle_crash_signal(int signo, siginfo_t* info, void* /*context*/) {
  if (HistoryCrashCounter::State* state = thread_state; state != nullptr) {
    if (is_caused_by_thread(signo, *info)) {
      thread_state = nullptr;
      auto& data = state->data;
      data.crash_count = data.crash_seq == state->position ? data.crash_count + 1 : 1;
      data.crash_seq = state->position;
      state->write();
    }
  }
  restore_handler(signo);
  // A signal sent with kill() or raise() does not recur, so raise it again. It is delivered when
  // this handler returns.
  if (info->si_code <= 0) (void)::raise(signo);
}

void unblock_crash_signals() {
  sigset_t signals;
  ::sigemptyset(&signals);
  for (const int signo : kSignals) ::sigaddset(&signals, signo);
  ::pthread_sigmask(SIG_UNBLOCK, &signals, nullptr);
}

}  // namespace

Result<std::unique_ptr<HistoryCrashCounter>> HistoryCrashCounter::open(const std::string& file,
                                                                       const std::string& version) {
  auto state = std::make_unique<State>();
  state->file.reset(::open(file.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600));
  if (!state->file) return os_error(file, errno);
  FileData& data = state->data;
  const ssize_t size = ::pread(state->file.get(), &data, sizeof data, 0);
  if (size < 0) return os_error(file, errno);
  const std::uint64_t version_hash = std::hash<std::string>{}(version);
  if (size != sizeof data || data.magic != kMagic || data.version != version_hash) {
    data = {kMagic, version_hash, 0, 0};
    // Allocate the file's disk block now, so that the signal handler cannot hit a full disk.
    if (::pwrite(state->file.get(), &data, sizeof data, 0) != sizeof data)
      return os_error(file, errno);
  }
  return std::unique_ptr<HistoryCrashCounter>(new HistoryCrashCounter(std::move(state)));
}

HistoryCrashCounter::HistoryCrashCounter(std::unique_ptr<State> state)
    : state_(std::move(state)), stack_(std::make_unique<char[]>(kStackBytes)) {
  stack_t stack{};
  stack.ss_sp = stack_.get();
  stack.ss_size = kStackBytes;
  ::sigaltstack(&stack, &previous_stack_);
  thread_state = state_.get();
  struct sigaction action {};
  action.sa_sigaction = handle_crash_signal;
  action.sa_flags = SA_SIGINFO | SA_ONSTACK;
  ::sigfillset(&action.sa_mask);
  for (std::size_t i = 0; i < std::size(kSignals); ++i) {
    ::sigaction(kSignals[i], &action, &previous_handlers[i]);
  }
  unblock_crash_signals();
}

HistoryCrashCounter::~HistoryCrashCounter() {
  thread_state = nullptr;
  for (const int signo : kSignals) restore_handler(signo);
  ::sigaltstack(&previous_stack_, nullptr);
}

void HistoryCrashCounter::set_position(Seq seq) noexcept { state_->position = seq; }

unsigned HistoryCrashCounter::crashes_at(Seq seq) const noexcept {
  return state_->data.crash_seq == seq ? static_cast<unsigned>(state_->data.crash_count) : 0;
}

void HistoryCrashCounter::clear() noexcept {
  state_->data.crash_count = 0;
  state_->write();
}

}  // namespace vxs::daemon
