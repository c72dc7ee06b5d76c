#include "daemon/history/history_process.hh"

#include <fcntl.h>
#include <fmt/format.h>
#include <history.pb.h>
#include <sys/wait.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <cstring>
#include <new>
#include <system_error>
#include <thread>
#include <tuple>
#include <utility>

#include "daemon/logging/spdlog.hh"
#include "daemon/process/host_info.hh"
#include "daemon/process/signals.hh"
#include "daemon/supervisor/protocol/message.hh"
#include "protocol/escape.hh"

namespace vxs::daemon::history {
namespace {

using namespace std::chrono_literals;

/// Keeps a flood of messages from delaying requests.
constexpr int kMessagesPerTurn = 8;
constexpr std::size_t kMaxUserBytes = 32;

// A crash counts as several failures, because SIGKILL may have an unrelated cause.
constexpr unsigned kCrashFailures = 3;
constexpr unsigned kSkipAfterFailures = 2 * kCrashFailures;
constexpr unsigned kCrashingAfterFailures = 3 * kCrashFailures;
constexpr unsigned kCrashingAfterShortRuns = 7;
/// The restart delay doubles with each failure or short run, up to 41 s.
constexpr std::chrono::milliseconds kFirstRestartDelay = 10ms;
constexpr unsigned kMaxDelayDoublings = 12;
constexpr unsigned kMaxHangDoublings = 6;
constexpr std::chrono::seconds kStartRetryDelay = 2s;
/// An idle process that has run for this long is not part of a series of failures.
constexpr std::chrono::seconds kStableAfter = 10s;
/// The first publish_periodically() after this time is at most about a minute after its start.
constexpr std::chrono::seconds kMinDeferral = 51s;

/// The settings that a process keeps until it exits.
using FixedSettings = std::tuple<KeepFree, std::chrono::seconds, std::uint64_t>;

FixedSettings fixed_settings(const config::Config& config) {
  return {config.history_max_size, config.history_max_age, config.guest_burst_bytes};
}

store::OverflowEnv::Extent open_read_only(const store::LocatedSegment& segment,
                                          const store::OverflowEnv& overflow) {
  const std::string path(segment.path);
  if (auto extent = overflow.share(path)) return *std::move(extent);
  return {Descriptor(::open(path.c_str(), O_RDONLY | O_CLOEXEC))};
}

}  // namespace

/// The state that belongs to one process.
struct HistoryProcess::Running {
  supervisor::RemoteProcess process;
  Channel channel;  ///< Closed once the process has exited or been killed.
  FixedSettings settings;
  /// The process has been told to publish and exit, so that the next one has the new settings.
  bool is_outdated = false;
  EventHandle readable{};
  Clock::time_point started_at{};
  Clock::time_point last_heard_at = started_at;
  std::string last_update{};  ///< Serialised, without the one-time fields.
  bool wants_snapshot = false;
  bool is_snapshot_started = false;
  std::optional<pb::Reply> reply{};  ///< Not sent yet.
  Descriptor reply_file{};
};

HistoryProcess::HistoryProcess(Dependencies deps, HistoryStartInfo start_info)
    : deps_(std::move(deps)), start_info_(start_info) {
  update_redaction_rules();
}

HistoryProcess::~HistoryProcess() {
  if (!running_) return;
  running_->process.kill();
  // A process that is blocked on its disk cannot exit yet. Its lock keeps the next one waiting.
  (void)running_->process.wait_for(1s);
}

bool HistoryProcess::is_connected() const noexcept { return running_ && running_->channel; }

pid_t HistoryProcess::pid() const { return is_connected() ? running_->process.pid() : 0; }

bool HistoryProcess::is_progressing() const {
  return status_.state == State::kWriting &&
         deps_.now() - last_progress_at_ < deps_.hang_timeout / 2;
}

void HistoryProcess::publish_periodically() {
  if (durable_seq() >= deps_.journal.durable_seq()) {
    deferral_start_ = deps_.now();
  } else if (durable_seq() < required_seq_ || deps_.now() - deferral_start_ >= kMinDeferral) {
    publish_soon();
  } else if (is_lagging()) {
    urgent_requested_ = true;
    send_update();
  }
}

void HistoryProcess::publish_soon() {
  publish_requested_ = true;
  send_update();
}

void HistoryProcess::publish_for_reader() {
  awaited_seq_ = deps_.journal.durable_seq() + 1;
  publish_soon();
}

std::uint64_t HistoryProcess::add_command(std::vector<std::string> args) {
  const std::uint64_t id = commands_.add(std::move(args));
  send_update();
  return id;
}

// --- Supervision ------------------------------------------------------------

void HistoryProcess::tick() {
  const Clock::time_point now = deps_.now();
  if (!is_lagging()) last_progress_at_ = now;
  lag_meter_.sample(settled_seq(), deps_.journal.durable_seq(), now);
  if (is_connected()) {
    if (!is_lagging() && commands_.next() == nullptr && !running_->is_outdated) {
      running_->last_heard_at = now;
    }
    if (is_paused_ || running_->settings != fixed_settings(deps_.config))
      running_->is_outdated = true;
    // Allow more time after each failure, because repairing a large repository can take long.
    const auto timeout = deps_.hang_timeout * (1U << std::min(failures_, kMaxHangDoublings));
    if (now - running_->last_heard_at > timeout) {
      spdlog::error("the history process is not responding; killing it");
      disconnect();
    }
  }
  if (running_ && !running_->channel) {
    if (auto outcome = running_->process.wait_for(0ms)) handle_exit(*std::move(outcome));
  }
  if (!running_ && !is_finished_ && !is_paused_ && now >= restart_at_) start();
  advance_snapshot();
  send_update();
}

bool HistoryProcess::needs_tick() const {
  if (!is_connected()) return !is_finished_;
  return snapshot_ || running_->wants_snapshot || running_->reply || publish_requested_ ||
         commands_.next() != nullptr || has_awaited_record() || running_->is_outdated || is_ending_;
}

bool HistoryProcess::has_awaited_record() const {
  return awaited_seq_ && deps_.journal.durable_seq() >= *awaited_seq_;
}

void HistoryProcess::begin_ending() {
  is_ending_ = true;
  has_final_attempt_failed_ = false;
  restart_at_ = deps_.now();
}

void HistoryProcess::cancel_ending() {
  if (running_ && stop_timeout_) running_->is_outdated = true;  // It exits anyway.
  is_ending_ = is_finished_ = false;
  stop_timeout_.reset();
  stop_seq_.reset();
  tick();
}

bool HistoryProcess::cannot_run() const {
  return !running_ && (is_paused_ || start_failed_ || status_.state == State::kCrashing);
}

bool HistoryProcess::cannot_publish() const { return has_final_attempt_failed_ || cannot_run(); }

void HistoryProcess::request_stop(std::chrono::milliseconds timeout, std::optional<Seq> last_seq) {
  stop_timeout_ = timeout;
  if (last_seq) stop_seq_ = last_seq;
  tick();
}

void HistoryProcess::stop(std::chrono::milliseconds timeout, const std::function<void()>& pump,
                          std::optional<std::chrono::milliseconds> exit_timeout) {
  request_stop(timeout);
  for (auto deadline = Clock::now() + timeout; Clock::now() < deadline;) {
    tick();
    if (has_stopped()) break;
    // The changes of over-quota guests may be waiting for an aggregate commit.
    if (exit_timeout && durable_seq() >= deps_.journal.durable_seq() &&
        status_.over_quota_domains.empty())
      deadline = std::min(deadline, Clock::now() + *exit_timeout);
    pump();
    std::this_thread::sleep_for(1ms);
    receive();
  }
  is_finished_ = true;
}

void HistoryProcess::start() {
  const config::Config& config = deps_.config;
  pb::Task task;
  pb::Follow& follow = *task.mutable_follow();
  follow.set_host(host_name());
  follow.set_boot_id(boot_id());
  follow.set_socket(config.socket_path);
  follow.add_exempt_domains(config.control_domid);
  follow.add_exempt_domains(config.store_domid);
  follow.set_guest_burst_bytes(config.guest_burst_bytes);
  follow.set_max_size_percent(config.history_max_size.percent);
  follow.set_max_size_mib(config.history_max_size.mib);
  follow.set_in_memory(config.history_storage == config::HistoryStorage::kMemory);
  follow.set_journal_directory(config.journal_dir);
  follow.set_max_age_seconds(config.history_max_age.count());
  follow.set_restored_seq(start_info_.restored_seq);
  follow.set_resync_from(start_info_.resync_from);
  // A lower max-size can end a suspension before the new process has noticed it.
  if (status_.state == State::kSuspended && start_info_.gap_cause_until <= durable_seq() &&
      durable_seq() != 0) {
    start_info_.gap_cause = store::LossCause::kLowDiskSpace;
    start_info_.gap_cause_until = durable_seq() + 1;
  }
  follow.set_is_clean_restore(start_info_.is_clean_restore);
  follow.set_gap_cause(std::string(store::loss_info(start_info_.gap_cause).name));
  follow.set_gap_cause_until(start_info_.gap_cause_until);
  follow.set_imported_seq(start_info_.imported_seq);
  follow.set_skip_pending(skip_pending_);
  follow.set_added_rules(added_rules_);

  auto child = deps_.state_directory(is_directory_suspect_).and_then([&](int directory) {
    is_directory_suspect_ = false;
    return deps_.program.start(std::move(task), directory);
  });
  if (!child) return handle_start_failure(child.error());
  running_ = std::make_unique<Running>(Running{.process = std::move(child->process),
                                               .channel = std::move(child->channel),
                                               .settings = fixed_settings(config),
                                               .started_at = deps_.now()});
  running_->readable = deps_.loop.readable(running_->channel.fd(), [this] { receive(); });
  running_->readable.enable();
}

void HistoryProcess::handle_start_failure(const Error& error) {
  if (!std::exchange(start_failed_, true)) {
    spdlog::error(
        "cannot write history: {}. Xenstore is unaffected; the history resumes automatically once "
        "the problem is fixed",
        error.text());
  }
  status_.state = State::kFailing;
  restart_at_ = deps_.now() + kStartRetryDelay;
}

void HistoryProcess::disconnect() {
  deferred_seq_ = 0;
  running_->readable = {};
  running_->channel = {};
  running_->process.kill();
}

void HistoryProcess::handle_exit(Result<int> outcome) {
  const bool was_stable = deps_.now() - running_->started_at > kStableAfter;
  const bool was_outdated = running_->is_outdated;
  running_.reset();
  if (!outcome && outcome.error().code != ECONNRESET) return handle_start_failure(outcome.error());
  if (!outcome) {  // The supervisor has re-executed itself or exited.
    is_finished_ = stop_timeout_ && !is_lagging();
    return;
  }
  const int wait_status = *outcome;
  // This is not a crash, so it must not cause any record to be skipped.
  if (supervisor::is_load_failure(wait_status)) {
    return handle_start_failure(
        {.message = "cannot load vxenstored-history: a shared library may be missing"});
  }
  // An outdated process may have exited before it received a request to stop.
  if (wait_status == 0 && was_outdated) return;
  if (wait_status == 0 && stop_timeout_) {
    is_finished_ = true;
    return;
  }
  is_directory_suspect_ = wait_status == 0;
  const bool was_killed = WIFSIGNALED(wait_status) && WTERMSIG(wait_status) == SIGKILL;
  if (was_stable) short_runs_ = 0;
  if (!was_stable && !was_killed) ++short_runs_;
  if (wait_status != 0) {
    if (was_stable && !is_lagging()) failures_ = 0;
    failures_ += was_killed ? 1 : kCrashFailures;
    skip_pending_ = failures_ >= kSkipAfterFailures && is_lagging();
  }
  const unsigned doublings = std::min(std::max(failures_, short_runs_), kMaxDelayDoublings);
  restart_at_ = deps_.now() + kFirstRestartDelay * (1U << doublings);
  const bool is_crashing =
      failures_ >= kCrashingAfterFailures || short_runs_ >= kCrashingAfterShortRuns;
  // Status 0 means that the process has found that its repository was replaced.
  if (status_.state == State::kCrashing || (wait_status == 0 && !is_crashing)) return;
  spdlog::error("the history process terminated with {} after #{}; restarting it",
                supervisor::describe_status(wait_status), durable_seq());
  if (!is_crashing) return;
  status_.state = State::kCrashing;
  spdlog::error(
      "the history process keeps terminating, and is now restarted less often. Xenstore is "
      "unaffected; the history may have a gap. Please report this bug and include {}",
      deps_.config.history_dir());
}

// --- Messages ---------------------------------------------------------------

void HistoryProcess::receive() {
  for (int i = 0; i < kMessagesPerTurn && is_connected(); ++i) {
    pb::Report report;
    Descriptor file;
    const auto received = running_->channel.receive(report, file);
    // Reports never carry a descriptor. Reject one, because closing it can block this thread.
    if (!received || file) return disconnect();
    if (!*received) return;
    running_->last_heard_at = deps_.now();
    handle(report);
  }
}

void HistoryProcess::handle(const pb::Report& report) {
  if (report.has_log()) write_to_log(report.log());
  if (report.has_progress()) handle_progress(report.progress());
  if (report.has_find_segment()) reply_with_segment(report.find_segment());
  if (report.has_get_snapshot()) running_->wants_snapshot = true;
  advance_snapshot();
  if (running_->reply || commands_.next() != nullptr) send_update();
}

void HistoryProcess::handle_progress(const pb::Progress& progress) {
  if (std::exchange(start_failed_, false)) spdlog::info("history resumed");
  has_final_attempt_failed_ = progress.has_final_attempt_failed();
  status_.confinement = progress.confinement();
  status_.user = protocol::escaped(progress.user().substr(0, kMaxUserBytes));
  status_.file_system_bytes = progress.file_system_bytes();
  const Seq previous_seq = settled_seq();
  deferred_seq_ = std::min<Seq>(progress.deferred_seq(), deps_.journal.durable_seq());
  if (settled_seq() > previous_seq) last_progress_at_ = deps_.now();
  if (progress.has_durable_seq()) {
    if (std::exchange(status_.durable_seq, progress.durable_seq()) != progress.durable_seq()) {
      last_progress_at_ = deps_.now();
      failures_ = 0;
      skip_pending_ = false;
    }
    if (progress.is_resynchronised()) start_info_.resync_from = 0;
    if (durable_seq() != 0 && durable_seq() >= start_info_.gap_cause_until) {
      start_info_.gap_cause = store::LossCause::kReplaced;  // This repository has these records.
      start_info_.gap_cause_until = durable_seq();
    }
    // The members of an HA store share their rules through etcd.
    if (!deps_.config.ha_store) added_rules_ = progress.added_rules();
    status_.commits = progress.commits();
    status_.packs = progress.packs();
    status_.over_quota_domains.clear();
    for (const std::uint32_t domid : progress.over_quota_domains()) {
      status_.over_quota_domains.push_back(static_cast<DomId>(domid));
    }
    commands_.update(progress);
    deps_.on_durable(std::min(durable_seq(), deps_.journal.last_seq()));
  }
  if (progress.state() == pb::Progress::STATE_SUSPENDED) {
    status_.state = State::kSuspended;
  } else if (failures_ < kCrashingAfterFailures || !is_lagging()) {
    status_.state =
        progress.state() == pb::Progress::STATE_WRITING ? State::kWriting : State::kFailing;
  }
}

void HistoryProcess::reply_with_segment(Seq seq) {
  pb::Reply& reply = running_->reply.emplace();
  reply.set_next_reset(deps_.journal.next_reset(seq));
  const auto segment = deps_.journal.find_segment(seq);
  running_->reply_file.reset();
  if (!segment) return;
  auto [file, offset] = open_read_only(*segment, deps_.overflow);
  running_->reply_file = std::move(file);
  reply.set_offset(offset);
  reply.set_number(segment->info.number);
  reply.set_seed(segment->info.seed);
  reply.set_last_seq(segment->info.last_seq);
}

void HistoryProcess::start_snapshot() {
  snapshot_ = deps_.take_snapshot();
  const auto write = [this]() -> Result<Descriptor> {
    try {
      return create_snapshot_file(*snapshot_);
    } catch (const std::bad_alloc&) {
      return os_error("cannot write a snapshot", ENOMEM);
    }
  };
  const process::ScopedSignalBlock blocked;
  try {
    snapshot_file_ = std::async(std::launch::async, write);
    running_->is_snapshot_started = true;
  } catch (const std::system_error&) {
    snapshot_.reset();  // The next tick() tries again.
  }
}

void HistoryProcess::advance_snapshot() {
  if (snapshot_ && snapshot_file_.wait_for(0s) == std::future_status::ready) {
    auto file = snapshot_file_.get();
    snapshot_.reset();
    // A snapshot that was taken for an earlier process may be too old for this one.
    if (is_connected() && std::exchange(running_->is_snapshot_started, false)) {
      running_->wants_snapshot = false;
      running_->reply.emplace().set_error(file ? "" : file.error().text());
      running_->reply_file = file ? *std::move(file) : Descriptor();
    }
  }
  if (!snapshot_ && is_connected() && running_->wants_snapshot) start_snapshot();
}

void HistoryProcess::update_redaction_rules() {
  std::vector<std::string> rules = deps_.config.redaction_rules(deps_.has_xen);
  for (const std::string& rule : shared_rules_) {
    if (std::ranges::find(rules, rule) == rules.end()) rules.push_back(rule);
  }
  if (rules != configured_rules_) {
    configured_rules_ = rules;
    for (std::string& rule : active_rules_) {
      if (std::ranges::find(rules, rule) == rules.end()) rules.push_back(std::move(rule));
    }
    active_rules_ = std::move(rules);
    rules_changed_seq_ = deps_.journal.last_seq();
    if (active_rules_ != configured_rules_) publish_requested_ = true;
  }
  if (durable_seq() >= rules_changed_seq_) active_rules_.resize(configured_rules_.size());
}

pb::Update HistoryProcess::make_update() const {
  const config::Config& config = deps_.config;
  pb::Update update;
  update.set_durable_seq(stop_seq_.value_or(deps_.journal.durable_seq()));
  update.set_is_ending(is_ending_);
  if (!deps_.journal.damaged()) update.set_last_seq(deps_.journal.last_seq());
  for (const std::string& rule : active_rules_) update.add_redact(rule);
  update.set_keep_free_percent(config.keep_free.percent);
  update.set_keep_free_mib(config.keep_free.mib);
  update.set_journal_reserve(config.journal_max_bytes -
                             std::min(config.journal_max_bytes, deps_.journal.bytes()));
  update.set_tree_bytes(deps_.tree.bytes());
  if (const CommandQueue::Command* command = commands_.next()) {
    update.mutable_command()->set_id(command->id);
    for (const std::string& arg : command->args) update.mutable_command()->add_args(arg);
  }
  if (running_->is_outdated) update.set_stop_ms(0);
  if (stop_timeout_) update.set_stop_ms(static_cast<std::uint64_t>(stop_timeout_->count() * 3 / 4));
  return update;
}

void HistoryProcess::send_update() {
  update_redaction_rules();
  if (!is_connected()) return;
  if (has_awaited_record()) {
    awaited_seq_.reset();
    publish_requested_ = true;
  }
  if (publish_requested_) {
    end_deferral();
    deferral_start_ = deps_.now();
  }
  pb::Update update = make_update();
  std::string state = update.SerializeAsString();
  if (state == running_->last_update && !publish_requested_ && !urgent_requested_ &&
      !running_->reply)
    return;
  update.set_publish(publish_requested_);
  update.set_publish_urgent(urgent_requested_);
  if (running_->reply) *update.mutable_reply() = *running_->reply;
  if (const auto sent = running_->channel.send(update, running_->reply_file.get()); !sent) {
    if (sent.error() != EMSGSIZE) return;  // receive() notices if the process has exited
    spdlog::error("cannot write history: the redaction rules are too long");
    return disconnect();
  }
  running_->last_update = std::move(state);
  running_->reply.reset();
  running_->reply_file.reset();
  publish_requested_ = urgent_requested_ = false;
}

}  // namespace vxs::daemon::history
