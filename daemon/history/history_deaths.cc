#include "daemon/history/history_deaths.hh"

#include <fcntl.h>
#include <fmt/format.h>
#include <pthread.h>
#include <signal.h>
#include <unistd.h>

#include <cerrno>
#include <cstdint>
#include <cstring>
#include <functional>
#include <iterator>
#include <utility>

#include "daemon/host/process/descriptor.hh"

namespace vxs::daemon {

struct HistoryDeaths::Words {
  std::uint64_t magic;
  std::uint64_t version;  ///< Hash of the program version.
  std::uint64_t died_at;
  std::uint64_t deaths;
};

/// The file is updated with pwrite() instead of mmap(), because a store to a mapped page would
/// crash the daemon if the file were truncated or the disk were full.
struct HistoryDeaths::Note {
  Words words{};
  Seq working_at = kOpening;
  process::Descriptor file{};

  /// Async-signal-safe. If the write fails, the crash is not counted.
  void write() const noexcept { (void)!::pwrite(file.get(), &words, sizeof words, 0); }
};

namespace {

constexpr std::uint64_t kMagic = 0x3268736172636876;  // "vhcrash2" in little-endian order
constexpr std::size_t kStackBytes = 64 << 10;
constexpr int kSignals[] = {SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGABRT};

// These are globals because a signal handler takes no context argument.
thread_local HistoryDeaths::Note* note_of_thread = nullptr;
struct sigaction handled_before[std::size(kSignals)];

void restore(int number) {
  for (std::size_t i = 0; i < std::size(kSignals); ++i) {
    if (kSignals[i] == number) ::sigaction(number, &handled_before[i], nullptr);
  }
}

/// Returns true if the signal came from a fault in this thread or from its call to abort().
bool is_own_doing(int number, const siginfo_t& info) {
  return number == SIGABRT ? info.si_code == SI_TKILL : info.si_code > 0;
}

/// Counts the crash and restores the previous handler. After this function returns, the faulting
/// instruction or abort() raises the signal again, and the previous handler receives it.
void note_death(int number, siginfo_t* info, void* /*context*/) {
  if (HistoryDeaths::Note* note = note_of_thread; note != nullptr) {
    if (is_own_doing(number, *info)) {
      note_of_thread = nullptr;
      auto& words = note->words;
      words.deaths = words.died_at == note->working_at ? words.deaths + 1 : 1;
      words.died_at = note->working_at;
      note->write();
    }
  }
  restore(number);
  // A signal sent with kill() or raise() does not recur, so raise it again. It is delivered when
  // this handler returns.
  if (info->si_code <= 0) (void)::raise(number);
}

void let_through() {
  sigset_t own;
  ::sigemptyset(&own);
  for (const int number : kSignals) ::sigaddset(&own, number);
  ::pthread_sigmask(SIG_UNBLOCK, &own, nullptr);
}

}  // namespace

tl::expected<std::unique_ptr<HistoryDeaths>, std::string> HistoryDeaths::watch(
    const std::string& file, const std::string& version) {
  const auto failed = [&] {
    return tl::unexpected(fmt::format("{}: {}", file, std::strerror(errno)));
  };
  auto note = std::make_unique<Note>();
  note->file.reset(::open(file.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600));
  if (!note->file) return failed();
  Words& words = note->words;
  const ssize_t size = ::pread(note->file.get(), &words, sizeof words, 0);
  if (size < 0) return failed();
  const std::uint64_t hashed = std::hash<std::string>{}(version);
  if (size != sizeof words || words.magic != kMagic || words.version != hashed) {
    words = {kMagic, hashed, 0, 0};
    // Allocate the file's disk block now, so that the signal handler cannot hit a full disk.
    if (::pwrite(note->file.get(), &words, sizeof words, 0) != sizeof words) return failed();
  }
  return std::unique_ptr<HistoryDeaths>(new HistoryDeaths(std::move(note)));
}

HistoryDeaths::HistoryDeaths(std::unique_ptr<Note> note)
    : note_(std::move(note)), stack_(std::make_unique<char[]>(kStackBytes)) {
  stack_t stack{};
  stack.ss_sp = stack_.get();
  stack.ss_size = kStackBytes;
  ::sigaltstack(&stack, &stack_before_);
  note_of_thread = note_.get();
  struct sigaction action {};
  action.sa_sigaction = note_death;
  action.sa_flags = SA_SIGINFO | SA_ONSTACK;
  ::sigfillset(&action.sa_mask);
  for (std::size_t i = 0; i < std::size(kSignals); ++i) {
    ::sigaction(kSignals[i], &action, &handled_before[i]);
  }
  let_through();
}

HistoryDeaths::~HistoryDeaths() {
  note_of_thread = nullptr;
  for (const int number : kSignals) restore(number);
  ::sigaltstack(&stack_before_, nullptr);
}

void HistoryDeaths::begin(Seq seq) noexcept { note_->working_at = seq; }

unsigned HistoryDeaths::at(Seq seq) const noexcept {
  return note_->words.died_at == seq ? static_cast<unsigned>(note_->words.deaths) : 0;
}

void HistoryDeaths::forget() noexcept {
  note_->words.deaths = 0;
  note_->write();
}

}  // namespace vxs::daemon
