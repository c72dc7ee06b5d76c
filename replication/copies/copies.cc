#include "replication/copies/copies.hh"

#include <fcntl.h>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <filesystem>

#include "store/base/clocks.hh"
#include "store/base/hash_combine.hh"
#include "store/base/memory_file.hh"
#include "store/base/text.hh"
#include "store/base/time_text.hh"
#include "store/history/format/copy_record.hh"

namespace vxs::replication {
namespace {

/// A daemon that has written the repository since the last worker makes the record obsolete.
bool is_record_obsolete(const std::string& repository) {
  std::error_code error;
  const auto time = [&](std::string_view name) {
    return std::filesystem::last_write_time(fmt::format("{}/vxenstored/{}", repository, name),
                                            error);
  };
  return time("last-seq") > time(store::kCopyRecordFile);
}

std::vector<std::string> copy_arguments(const char* command, const CopyOptions& options) {
  const auto record = store::read_copy_record(options.repository, options.run_directory)
                          .value_or(store::CopyRecord());
  return {command,
          options.repository,
          "host=" + options.host,
          fmt::format("max-bytes={}", options.max_bytes),
          fmt::format("reserved-bytes={}", options.reserved_bytes),
          fmt::format("converges={:d}", options.is_ha_store),
          fmt::format("turn-ms={}", options.turn.count()),
          fmt::format("updated-us={}", record.updated_us),
          fmt::format("current-us={}", record.current_us),
          fmt::format("redact={}", fmt::join(options.redact, " "))};
}

}  // namespace

void HistoryAgeMeter::sample(std::uint64_t seq, std::uint64_t history_seq, Clock::time_point time) {
  constexpr std::size_t kMaxSamples = 1024;
  while (!unpublished_.empty() &&
         (unpublished_.back().first >= seq || unpublished_.size() >= kMaxSamples))
    unpublished_.pop_back();
  unpublished_.emplace_back(seq, time);
  for (; !unpublished_.empty() && unpublished_.front().first <= history_seq;
       unpublished_.pop_front())
    complete_at_ = unpublished_.front().second;
}

std::int64_t HistoryAgeMeter::age_us(Clock::time_point now) const {
  return complete_at_ ? (now - *complete_at_) / std::chrono::microseconds(1) : -1;
}

Result<SourceState> history_state(const std::string& repository, std::int64_t age_us,
                                  std::int64_t max_age_seconds) {
  if (::access((repository + "/HEAD").c_str(), F_OK) != 0)
    return not_found("cannot find a history in " + repository);
  auto hash = static_cast<std::uint64_t>(max_age_seconds);
  for (const char* name :
       {"refs/heads/main", "refs/heads/failed", "refs/pinned", "packed-refs", "vxenstored/epochs",
        "vxenstored/last-seq", "vxenstored/missing", "vxenstored/redact-rules"}) {
    struct stat status {};
    (void)::lstat(fmt::format("{}/{}", repository, name).c_str(), &status);
    hash = hash_text(hash, fmt::format("{} {} {} {}", status.st_ino, status.st_size,
                                       status.st_mtim.tv_sec, status.st_mtim.tv_nsec));
  }
  return SourceState{fmt::format("{:016x}", hash), age_us, max_age_seconds};
}

Result<SourceState> copy_state(const std::string& repository, const std::string& run_directory) {
  const auto record = store::read_copy_record(repository, run_directory);
  if (!record) return not_found("cannot find a copy in " + repository);
  const std::int64_t age_us = record->current_us == 0 ? -1 : unix_time_us() - record->current_us;
  SourceState state = VXS_TRY(history_state(repository, age_us, record->max_age_seconds));
  state.is_copy = true;
  return state;
}

bool check_copy(const CopyOptions& options, const SourceState& source) {
  auto record = store::read_copy_record(options.repository, options.run_directory);
  if (!record || (options.is_ha_store && is_record_obsolete(options.repository))) return true;
  if (std::ranges::count(record->stamps, '-' + source.stamp) != 0) return false;
  if (std::ranges::count(record->stamps, source.stamp) == 0) return true;
  const std::int64_t now_us = unix_time_us();
  // A time in the future means that the clock was set back.
  if (source.age_us >= 0 &&
      (now_us - source.age_us > record->current_us || record->current_us > now_us)) {
    record->current_us = now_us - source.age_us;
    (void)store::confirm_copy(options.repository, options.run_directory, *record);
  }
  const bool lacked_space = record->max_bytes != 0 && record->wanted_bytes > record->max_bytes;
  return lacked_space && (options.max_bytes == 0 || options.max_bytes / 5 > record->max_bytes / 4);
}

bool needs_maintenance(const CopyOptions& options) {
  const auto record = store::read_copy_record(options.repository);
  if (!record) return ::access((options.repository + "/HEAD").c_str(), F_OK) == 0;
  if (options.max_bytes != 0 && record->bytes > options.max_bytes &&
      (record->max_bytes == 0 || options.max_bytes < record->max_bytes))
    return true;
  constexpr std::int64_t kHour = 3600;
  const std::int64_t interval =
      record->max_age_seconds == 0
          ? kHour
          : std::clamp<std::int64_t>(record->max_age_seconds / 8, 1, kHour);
  return std::abs(unix_time_us() - record->maintained_us) >= interval * kSecondUs;
}

Result<CopyWorker> CopyWorker::start(std::vector<std::string> arguments, const Descriptor& stream) {
  std::error_code ignored;
  arguments.insert(
      arguments.begin(),
      std::filesystem::read_symlink("/proc/self/exe", ignored).replace_filename("vxenstored-copy"));
  constexpr off_t kMaxOutputBytes = 16384;
  Descriptor output(::memfd_create("copy-output", MFD_CLOEXEC | MFD_ALLOW_SEALING));
  if (!output || ::ftruncate(output.get(), kMaxOutputBytes) != 0 ||
      ::fcntl(output.get(), F_ADD_SEALS, F_SEAL_GROW) != 0)
    return os_error("cannot create a memory file", errno);
  const Subprocess::Options options{
      .arguments = std::move(arguments),
      .descriptors = {{STDIN_FILENO, stream ? stream.get() : output.get()},
                      {STDOUT_FILENO, output.get()},
                      {STDERR_FILENO, output.get()}},
      .parent_death_signal = SIGKILL,
      .new_session = true};
  Subprocess process = VXS_TRY(Subprocess::start(options));
  return CopyWorker(std::move(process), std::move(output));
}

Result<CopyWorker> CopyWorker::serve(const std::string& repository, const SourceState& state,
                                     Descriptor stream) {
  return start({"serve", repository, "stamp=" + state.stamp, fmt::format("age-us={}", state.age_us),
                fmt::format("max-age={}", state.max_age_seconds),
                fmt::format("is-copy={:d}", state.is_copy)},
               stream);
}

Result<CopyWorker> CopyWorker::follow(const CopyOptions& options, Descriptor stream) {
  return start(copy_arguments("follow", options), stream);
}

Result<CopyWorker> CopyWorker::maintain(const CopyOptions& options) {
  return start(copy_arguments("maintain", options), {});
}

Result<CopyWorker> CopyWorker::search(const std::string& repository, const std::string& vm) {
  return start({"search", repository, "vm=" + vm}, {});
}

Result<CopyWorker> CopyWorker::describe(const std::string& repository) {
  return start({"describe", repository}, {});
}

CopyWorker::~CopyWorker() {
  if (output_ && !has_exited()) (void)::kill(-process_.pid(), SIGKILL);  // Includes Git.
}

bool CopyWorker::has_exited() {
  return process_.wait_for(std::chrono::milliseconds(0)).has_value();
}

Result<std::vector<std::string>> CopyWorker::finish() {
  const int status = process_.wait();
  std::string text = read_memory_file(output_.get());
  std::erase(text, '\0');
  std::ranges::replace_if(
      text, [](char c) { return c != '\n' && (c < ' ' || c > '~'); }, '?');
  const auto lines = split_nonempty(text, '\n');
  if (status == 0) return std::vector<std::string>(lines.begin(), lines.end());
  if (WIFEXITED(status) && !lines.empty())
    return io_error(fmt::format("{}", fmt::join(lines, "; ")));
  return io_error(fmt::format("vxenstored-copy terminated with status {}", shell_status(status)));
}

}  // namespace vxs::replication
