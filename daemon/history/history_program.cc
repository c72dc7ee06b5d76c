#include "daemon/history/history_program.hh"

#include <fcntl.h>
#include <fmt/format.h>
#include <history.pb.h>
#include <sys/socket.h>
#include <sys/stat.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <filesystem>
#include <utility>

#include "daemon/logging/spdlog.hh"
#include "daemon/supervisor/protocol/elf_note.hh"
#include "daemon/supervisor/protocol/handover.hh"
#include "daemon/supervisor/protocol/message.hh"
#include "protocol/escape.hh"
#include "protocol/path.hh"
#include "protocol/wire.hh"
#include "store/base/version.hh"
#include "store/state/seq_jump.hh"

namespace vxs::daemon::history {
namespace {

constexpr const char* kFileName = "vxenstored-history";
constexpr std::chrono::seconds kReadHeadTimeout{20};
constexpr std::chrono::seconds kRestoreTimeout{240};
constexpr int kQueryAttempts = 3;
/// No history comes near this. The limit keeps sequence numbers from overflowing.
constexpr Seq kMaxSeq = Seq{1} << 62U;

Result<Descriptor> find_binary(Descriptor inherited, const std::string& directory) {
  const std::string path = directory + '/' + kFileName;
  Descriptor file(::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK));
  const int open_error = errno;
  // Prefer the installed file: a rebuild with fixed libraries has the same version.
  if (file && process::has_same_version(file.get())) return file;
  if (inherited && process::has_same_version(inherited.get())) return inherited;
  if (!file) return os_error("cannot open", path, open_error);
  return rejected(fmt::format("{} does not have the daemon's version, {}", path, version()));
}

/// Truncates `text` and replaces its control characters.
std::string printable(std::string_view text) {
  constexpr std::size_t kMaxBytes = 4096;
  std::string result(text.substr(0, kMaxBytes));
  std::ranges::replace_if(
      result, [](unsigned char byte) { return byte < ' ' || byte == 0x7F; }, '?');
  return result;
}

/// Error::code is ETIMEDOUT if the process is still running.
Result<pb::Answer> await_answer(Channel& channel, std::chrono::seconds timeout) {
  using Clock = std::chrono::steady_clock;
  for (const auto deadline = Clock::now() + timeout; Clock::now() < deadline;) {
    pb::Report report;
    Descriptor ignored;
    if (!VXS_TRY(channel.receive(report, ignored))) channel.wait_readable(std::chrono::seconds(1));
    if (report.has_log()) write_to_log(report.log());
    if (report.has_answer()) return report.answer();
  }
  return io_error(fmt::format("{} did not answer within {} s", kFileName, timeout.count()),
                  ETIMEDOUT);
}

}  // namespace

HistoryProgram::HistoryProgram(const config::Config& config, supervisor::SubmitRequest submit,
                               Descriptor inherited, const std::string& directory)
    : repository_(config.history_dir()),
      confine_(config.confinement),
      binary_(find_binary(std::move(inherited), directory)),
      submit_(std::move(submit)) {}

std::string HistoryProgram::own_directory() {
  std::error_code ignored;
  return std::filesystem::read_symlink("/proc/self/exe", ignored).parent_path();
}

std::string HistoryProgram::replaced_path() const {
  const std::string path = own_directory() + '/' + kFileName;
  struct stat running {};
  struct stat installed {};
  const bool is_replaced =
      ::fstat(fd(), &running) == 0 && ::stat(path.c_str(), &installed) == 0 &&
      supervisor::file_identity(running) != supervisor::file_identity(installed);
  return is_replaced ? path : "";
}

Result<HistoryProgram::Child> HistoryProgram::start(pb::Task task, int file) const {
  if (!binary_) return tl::unexpected(binary_.error());
  std::array<int, 2> fds{};
  if (::socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, fds.data()) != 0) {
    return os_error("cannot create a socket pair", errno);
  }
  Channel channel{Descriptor(fds[0])};
  const Descriptor child_end(fds[1]);
  task.set_repository(repository_);
  task.set_confine(confine_);
  if (const auto sent = channel.send(task, file); !sent) {
    return os_error("cannot send a message to", kFileName, sent.error());
  }
  auto process = VXS_TRY(
      supervisor::RemoteProcess::start(submit_, kFileName, binary_->get(), child_end.get()));
  return Child{std::move(process), std::move(channel)};
}

Result<pb::Answer> HistoryProgram::query(const pb::Task& task, std::chrono::seconds timeout,
                                         int file) const {
  Child child = VXS_TRY(start(task, file));
  auto answer = await_answer(child.channel, timeout);
  if (answer && answer->has_error()) return io_error(printable(answer->error()));
  if (answer || answer.error().code == ETIMEDOUT) return answer;
  child.process.kill();
  const Result<int> status =
      child.process.wait_for(std::chrono::seconds(1)).value_or(tl::unexpected(answer.error()));
  return io_error(
      status ? fmt::format("{} terminated with {}", kFileName, supervisor::describe_status(*status))
             : status.error().text(),
      EAGAIN);
}

namespace {

/// Repeats a query whose process terminated, because it may have been killed from outside.
template <typename Query>
auto with_retries(const Query& query) {
  for (int attempt = 1;; ++attempt) {
    auto result = query();
    if (result || result.error().code != EAGAIN || attempt == kQueryAttempts) return result;
  }
}

}  // namespace

bool HistoryProgram::may_have_repository() const {
  return ::access(repository_.c_str(), F_OK) == 0 || errno == EACCES;
}

Result<Seq> HistoryProgram::newest_seq() const {
  if (!may_have_repository()) return Seq{0};
  return newest_seq_within(kReadHeadTimeout);
}

Result<Seq> HistoryProgram::newest_seq_within(std::chrono::seconds timeout) const {
  pb::Task task;
  task.mutable_read_head();
  const Seq seq = VXS_TRY(with_retries([&] { return query(task, timeout); })).seq();
  if (seq > kMaxSeq) return damaged(fmt::format("invalid sequence number {}", seq));
  return seq;
}

Result<std::string> HistoryProgram::newest_boot_id() const {
  pb::Task task;
  task.mutable_read_head()->set_with_boot_id(true);
  return with_retries([&] { return query(task, kReadHeadTimeout); })
      .map([](const pb::Answer& answer) { return answer.boot_id(); });
}

Result<Snapshot> HistoryProgram::restore(const Snapshot& older, store::TreeStats& stats,
                                         store::PermTable& perms) const {
  const Seq history_seq = VXS_TRY(newest_seq());
  pb::Task task;
  task.mutable_restore();
  Snapshot restored = VXS_TRY(with_retries([&]() -> Result<Snapshot> {
    const Descriptor file = VXS_TRY(create_snapshot_file(older));
    VXS_TRY(query(task, kRestoreTimeout, file.get()));
    return read_snapshot(file, stats, perms);
  }));
  VXS_TRY(validate_restored(restored, history_seq));
  return restored;
}

void write_to_log(const pb::Log& log) {
  auto level = spdlog::level::info;
  if (log.level() == pb::Log::LEVEL_WARNING) level = spdlog::level::warn;
  if (log.level() == pb::Log::LEVEL_ERROR) level = spdlog::level::err;
  spdlog::log(level, "{}", printable(log.text()));
}

Result<void> validate_restored(const Snapshot& snapshot, Seq newest_seq) {
  if (snapshot.seq <= newest_seq || snapshot.seq - newest_seq > store::kSeqJump) {
    return damaged(fmt::format("the restored tree is at #{}, but the history ends at #{}",
                               snapshot.seq, newest_seq));
  }
  Result<void> result;
  std::string scratch;
  snapshot.tree.walk([&](std::string_view path, const store::Node& node) {
    if (!protocol::canonicalize_path(path, {.is_privileged = true}, scratch) ||
        node.value().size() > protocol::kMaxPayload || node.generation() > snapshot.seq) {
      result = damaged("the restored tree has the invalid node " + protocol::escaped(path));
    }
    return result.has_value();
  });
  return result;
}

}  // namespace vxs::daemon::history
