#include "replication/ha/service/ha_copy.hh"

#include <fcntl.h>
#include <fmt/format.h>

#include <cerrno>
#include <utility>

#include "daemon/config/runtime_directory.hh"
#include "daemon/logging/spdlog.hh"
#include "daemon/process/directories.hh"
#include "replication/copies/requests.hh"
#include "store/base/numbers.hh"
#include "store/base/replace_file.hh"
#include "store/base/text.hh"
#include "store/history/format/copy_record.hh"

namespace vxs::replication {
namespace {

/// The reply is "STAMP AGE".
constexpr const char* kHaPollRequest = "ha-poll";
constexpr const char* kHaFetchRequest = "ha-fetch";

Result<void> run_and_log(Result<CopyWorker> worker, const std::stop_token& stop) {
  const auto lines = VXS_TRY(run_worker(std::move(worker), stop));
  for (const std::string& line : lines) spdlog::warn("history: {}", line);
  return {};
}

}  // namespace

HaCopy::HaCopy(config::Config config)
    : config_(std::move(config)),
      options_{.repository = config_.history_dir(),
               .run_directory = config_.runtime_dir(),
               .host = "the HA store",
               .is_ha_store = true} {
  (void)process::make_directory(config_.runtime_dir(), process::kPublicDirectoryMode);
  (void)replace_file(config::history_path_file(config_.socket_path), options_.repository);
}

Result<Upstream> HaCopy::serve(const std::string& request) const {
  const std::int64_t age_us = [this] {
    const std::scoped_lock lock(mutex_);
    return age_.age_us();
  }();
  // A standby's copy is also offered as an original, because the leader that fetches it has
  // selected it.
  const SourceState state =
      VXS_TRY(history_state(options_.repository, age_us, config_.history_max_age.count()));
  if (request == kHaPollRequest) return text_reply(fmt::format("{} {}", state.stamp, state.age_us));
  if (request == kHaFetchRequest) return serve_repository(options_.repository, state);
  return rejected("this port serves only the HA store");
}

void HaCopy::set_written(Seq history_seq, Seq seq, HistoryAgeMeter::Clock::time_point time) {
  // The repository's owner is not trusted.
  const Descriptor directory(::open((options_.repository + "/vxenstored").c_str(),
                                    O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
  if (directory) (void)::unlinkat(directory.get(), std::string(store::kCopyRecordFile).c_str(), 0);
  const std::scoped_lock lock(mutex_);
  age_.sample(seq, history_seq, time);
}

Result<void> HaCopy::describe(HistoryReport& report, const std::stop_token& stop) {
  const auto state = history_state(options_.repository, 0, 0);
  if (!state) report.seq = report.last_missing = 0;
  if (!state || state->stamp == described_stamp_) return {};
  const auto lines = VXS_TRY(run_worker(CopyWorker::describe(options_.repository), stop));
  if (lines.size() < 2) return io_error("vxenstored-copy returned an invalid description");
  report.seq = parse_integer<Seq>(lines[0]).value_or(0);
  report.last_missing = parse_integer<Seq>(lines[1]).value_or(0);
  report.rules.added.insert(lines.begin() + 2, lines.end());  // the repository's own rules
  described_stamp_ = state->stamp;
  return {};
}

Result<bool> HaCopy::fetch(const Member& source, const std::stop_token& stop) {
  const DiskSpace space =
      make_posix_env()->space(config::nearest_existing_path(options_.repository));
  // The earlier copies must not displace a part of the current one.
  options_.max_bytes = config_.history_max_bytes(space) * 2;
  const std::string reply =
      VXS_TRY(read_text_reply(tunnels_->open_history(source, kHaPollRequest, stop)));
  std::string_view age = reply;
  const std::string stamp(consume_until(age, ' '));
  if (!check_copy(options_, {stamp, parse_integer<std::int64_t>(age).value_or(-1)})) return true;
  if (space.free < config_.keep_free.bytes(space))
    return io_error("low disk space on " + options_.repository + " (see keep-free in [history])",
                    ENOSPC);
  Upstream tunnel = VXS_TRY(tunnels_->open_history(source, kHaFetchRequest, stop));
  VXS_TRY(run_and_log(CopyWorker::follow(options_, std::move(tunnel.socket)), stop));
  return store::read_copy_record(options_.repository).value_or(store::CopyRecord()).is_complete;
}

bool HaCopy::has_earlier_copies() const {
  return !store::earlier_copies(options_.repository).empty();
}

Result<void> HaCopy::maintain(const client::RuleSet& rules, const std::stop_token& stop) {
  if (!history_state(options_.repository, 0, 0)) return {};
  CopyOptions options = options_;
  options.redact.assign(rules.begin(), rules.end());
  return run_and_log(CopyWorker::maintain(options), stop);
}

}  // namespace vxs::replication
