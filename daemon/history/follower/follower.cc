#include "daemon/history/follower/follower.hh"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <bit>
#include <cerrno>
#include <set>
#include <span>
#include <utility>
#include <vector>

#include "daemon/config/history_size.hh"
#include "daemon/confinement/confinement.hh"
#include "daemon/history/follower/publish_scheduler.hh"
#include "store/base/byte_size.hh"
#include "store/base/clocks.hh"
#include "store/base/error_text.hh"
#include "store/base/numbers.hh"
#include "store/base/version.hh"
#include "store/history/format/domain_file.hh"
#include "store/history/format/missing_periods.hh"
#include "store/state/seq_jump.hh"

namespace vxs::daemon::history {
namespace {

using namespace std::chrono_literals;
using store::LossCause;

constexpr auto kInfo = pb::Log::LEVEL_INFO;
constexpr auto kError = pb::Log::LEVEL_ERROR;
constexpr std::chrono::milliseconds kBusyPause = 20ms;
constexpr std::chrono::milliseconds kRetryPause = 2s;
constexpr std::chrono::milliseconds kAggregateCheckInterval = 10s;
/// Opening a writer verifies packs, which is too expensive to repeat after every kRetryPause.
constexpr std::chrono::milliseconds kSuspendedRetryPause = 60s;
constexpr std::uint64_t kMinSpareFileBytes = 1U << 20U;
/// A small node needs more space in Git than in memory: an object, a pack index entry, a tree
/// entry and a line in .meta.
constexpr std::uint64_t kGitBytesPerHeapByte = 2;
/// Two full packs, so that the history makes progress when it resumes.
constexpr std::uint64_t kResumeMarginBytes = 4U << 20U;
/// The end of recording leaves this much for other programs, or half of the free space if less.
constexpr std::uint64_t kEndingKeepFreeMib = 16;
/// Leaves room for the other fields of a message.
constexpr std::size_t kMaxReportedRuleBytes = 64U << 10U;
/// Further repairs without a successful write count as a failure.
constexpr unsigned kMaxImmediateRepairs = 3;
constexpr int kRecordsPerBatch = 512;
/// Number of unread records that take at least 0.1 s to process.
constexpr Seq kLargeBacklog = 4000;

store::HistoryOptions writer_options(const pb::Task& task) {
  const pb::Follow& follow = task.follow();
  store::HistoryOptions options;
  options.repository = task.repository();
  options.host = follow.host();
  options.boot_id = follow.boot_id();
  options.version = version();
  options.socket = follow.socket();
  options.exempt_domains.clear();
  for (const std::uint32_t domid : follow.exempt_domains()) {
    options.exempt_domains.push_back(static_cast<DomId>(domid));
  }
  options.max_age_seconds = follow.max_age_seconds();
  options.record_watches = true;
  options.added_rules = follow.added_rules();
  return options;
}

/// Returns the domains that are introduced and not yet released.
std::vector<store::DomainSnapshot> domain_instances(const store::SystemState& state) {
  std::vector<store::DomainSnapshot> instances;
  for (const auto& [domid, domain] : state.domains) {
    if (!domain.introduced) continue;
    instances.push_back({.domid = domid,
                         .incarnation = domain.incarnation,
                         .handle = domain.handle,
                         .is_shut_down = domain.shutdown_seen});
  }
  return instances;
}

/// Returns true if `directory` is open, and `path` no longer refers to it.
bool is_replaced(const Descriptor& directory, const std::string& path) {
  struct stat opened {};
  struct stat current {};
  if (!directory || ::fstat(directory.get(), &opened) != 0) return false;
  if (::stat(path.c_str(), &current) != 0) return errno == ENOENT;
  return opened.st_dev != current.st_dev || opened.st_ino != current.st_ino;
}

bool on_same_file_system(const std::string& path, const std::string& other) {
  struct stat path_stat {};
  struct stat other_stat {};
  return ::stat(path.c_str(), &path_stat) == 0 && ::stat(other.c_str(), &other_stat) == 0 &&
         path_stat.st_dev == other_stat.st_dev;
}

Result<std::set<store::EpochNumber>> parse_epoch_numbers(std::span<const std::string> words) {
  std::set<store::EpochNumber> numbers;
  for (const std::string& word : words) {
    const auto number = parse_integer<store::EpochNumber>(word);
    if (!number) return rejected("invalid epoch '" + word + "': expected a number");
    numbers.insert(*number);
  }
  return numbers;
}

Result<void> execute(store::HistoryWriter& writer, const std::vector<std::string>& args) {
  if (args.size() == 3 && args[0] == "pin") {
    const auto commit = store::ObjectId::from_hex(args[2]);
    return writer.pin(args[1], commit.value_or(store::ObjectId{}));
  }
  if (args.size() == 2 && args[0] == "unpin") return writer.unpin(args[1]);
  if (args.size() >= 2 && args[0] == "redact") {
    return writer.add_redaction_rules(std::span(args).subspan(1));
  }
  if ((!args.empty() && args[0] == "drop") || (args.size() >= 2 && args[0] == "set-aside")) {
    const auto epochs = VXS_TRY(parse_epoch_numbers(std::span(args).subspan(1)));
    return args[0] == "drop" ? writer.drop_epochs(epochs) : writer.report_damage(epochs);
  }
  return rejected(
      "invalid history command: expected status <id>, pin <name> <commit>, unpin <name>, redact "
      "<pattern>..., drop <epoch>... or set-aside <epoch>...");
}

}  // namespace

Follower::Follower(DaemonLink& daemon, const pb::Task& task, Descriptor state_directory)
    : daemon_(daemon),
      task_(task),
      options_(writer_options(task)),
      state_directory_(std::move(state_directory)),
      resync_from_(task.follow().resync_from()) {
  options_.stopping = &postpones_maintenance_;
  options_.expiry_env = env_.get();
  progress_.set_user(confinement::User::current().name);
  keep_free_env_.reserve(
      [this] { return shares_file_system_with_journal_ ? daemon_.state().journal_reserve() : 0; });
  if (task.follow().skip_pending()) skip_reason_ = LossCause::kCrash;
  options_.log_removal = [this](const std::string& message) { daemon_.log(kInfo, message); };
}

void Follower::run() {
  while (!daemon_.state().has_durable_seq()) poll_daemon(kRetryPause);
  // Retry if the repository cannot be written. The journal retains the records in the meantime.
  while (!run_writer() && !is_directory_replaced() && !needs_new_process_) {
    aggregate_snapshot_.reset();
    if (std::exchange(reopen_immediately_, false)) continue;
    progress_.set_has_final_attempt_failed(is_ending() && !is_final_attempt_due_);
    if (awaits_space_) {
      if (!wait_for_space()) return;
      continue;
    }
    sent_progress_.clear();  // Always report, so that the daemon does not assume a hang.
    send_progress();
    if (!sleep(kRetryPause)) return;
  }
}

Result<void> Follower::acquire_directory() {
  VXS_TRY(env_->make_directories(options_.repository));
  Descriptor directory(::open(options_.repository.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (!directory) return os_error("open", options_.repository, errno);
  // A killed predecessor may still be in a system call. NFS cannot lock directories.
  (void)::flock(directory.get(), LOCK_EX);
  directory_ = std::move(directory);
  state_directory_.reset();
  const pb::Follow& follow = task_.follow();
  const DiskSpace space = env_->space(options_.repository);
  progress_.set_file_system_bytes(space.total);
  const std::uint64_t disk_size = store::file_system_size(*env_, options_.repository);
  options_.max_size = config::history_max_bytes(
      {.percent = follow.max_size_percent(), .mib = follow.max_size_mib()}, follow.in_memory(),
      {.total = disk_size});
  options_.guest_burst_bytes = config::guest_quota_bytes(
      follow.guest_burst_bytes(),
      space.total == 0 ? options_.max_size : std::min(options_.max_size, space.total));
  // A daily refill preserves a week of history, which is more than a history in memory can hold.
  const std::uint64_t refills_per_day = follow.in_memory() ? 24 : 1;
  options_.guest_bytes_per_day = options_.guest_burst_bytes * refills_per_day;
  shares_file_system_with_journal_ =
      on_same_file_system(options_.repository, follow.journal_directory());
  const bool was_root = ::geteuid() == 0;
  const auto [user, warning] =
      confinement::assign_directories(confinement::kHistoryUser, {options_.repository});
  if (!warning.empty()) daemon_.log(pb::Log::LEVEL_WARNING, "history: " + warning);
  if (task_.confine()) {
    progress_.set_confinement(
        confinement::confine_history(user, options_.repository, true).to_bits());
  } else {
    confinement::change_history_user(user);
  }
  progress_.set_user(user.name);
  has_left_root_ = was_root && user.uid != 0;
  return {};
}

bool Follower::is_directory_replaced() const {
  if (directory_) return is_replaced(directory_, options_.repository);
  return is_replaced(state_directory_,
                     options_.repository.substr(0, options_.repository.rfind('/')));
}

bool Follower::is_blocked_by_root(const Error& error) const {
  return has_left_root_ && (error.code == EACCES || error.code == EPERM) &&
         confinement::has_entry_of_root(options_.repository);
}

// --- The daemon -------------------------------------------------------------

void Follower::poll_daemon(std::chrono::milliseconds timeout) {
  daemon_.receive_updates(timeout);
  const pb::Update& state = daemon_.state();
  if (state.is_ending() != is_ending()) set_ending(state.is_ending());
  const std::uint32_t mib = state.keep_free_mib();
  keep_free_env_.set_limit({.percent = state.keep_free_percent(),
                            .mib = std::min(mib, ending_keep_free_mib_.value_or(mib))});
  if (state.has_stop_ms() && !std::exchange(stopping_, true)) {
    backlog_deadline_ = Clock::now() + std::chrono::milliseconds(state.stop_ms());
  }
  postpones_maintenance_ = stopping_ || is_ending();
}

void Follower::set_ending(bool is_ending) {
  is_final_attempt_due_ = is_ending;
  progress_.clear_has_final_attempt_failed();
  ending_keep_free_mib_.reset();
  if (!is_ending) return;
  const std::uint64_t free_mib = env_->space(options_.repository).free >> 20U;
  ending_keep_free_mib_ = static_cast<std::uint32_t>(std::min(kEndingKeepFreeMib, free_mib / 2));
}

bool Follower::sleep(std::chrono::milliseconds time) {
  for (const auto end = Clock::now() + time;
       !stopping_ && !is_final_attempt_due_ && Clock::now() < end;) {
    poll_daemon(std::chrono::ceil<std::chrono::milliseconds>(end - Clock::now()));
  }
  return !stopping_ || is_final_attempt_due_;
}

bool Follower::is_too_far_behind(const store::JournalTail& tail) const {
  return stopping_ && Clock::now() >= backlog_deadline_ &&
         daemon_.durable_seq() >= tail.position() + kLargeBacklog;
}

void Follower::update_redaction_rules(store::HistoryWriter& writer) {
  if (!daemon_.take_redaction_change()) return;
  const auto& rules = daemon_.state().redact();
  options_.redact.assign(rules.begin(), rules.end());
  writer.redact(options_.redact);
}

bool Follower::has_command() const {
  return daemon_.state().command().id() > progress_.command_id();
}

Result<bool> Follower::execute_command(store::HistoryWriter& writer) {
  if (!has_command() || writer.needs_snapshot()) return false;
  update_redaction_rules(writer);
  const pb::Command& command = daemon_.state().command();
  const auto result = execute(writer, {command.args().begin(), command.args().end()});
  // The writer must be reopened. The command stays pending and is retried with the new writer.
  if (!result && result.error().code == store::HistoryWriter::kNeedsRepair) return false;
  if (!result && is_blocked_by_root(result.error())) return tl::unexpected(result.error());
  if (!result && result.error().code == ENOSPC && space_shortfall() != 0)
    return tl::unexpected(result.error());
  finish_command(result);
  report_progress(writer);
  return true;
}

void Follower::finish_command(const Result<void>& result) {
  progress_.set_command_id(daemon_.state().command().id());
  result ? progress_.clear_command_error()
         : progress_.set_command_error(encode_error(result.error()));
}

void Follower::send_progress() {
  std::string bytes = progress_.SerializeAsString();
  if (bytes == sent_progress_) return;
  sent_progress_ = std::move(bytes);
  pb::Report report;
  *report.mutable_progress() = progress_;
  daemon_.send(report);
}

void Follower::log_warnings(store::HistoryWriter& writer) {
  for (const std::string& warning : writer.take_warnings()) daemon_.log(kError, warning);
}

void Follower::report_progress(store::HistoryWriter& writer) {
  for (const DomId domid : writer.take_newly_over_quota()) {
    daemon_.log(
        kError,
        fmt::format("history: dom{0} exceeded its history quota (burst {1}, then {1} per "
                    "{2}). Its values are omitted, and the nodes it creates and removes are "
                    "aggregated into at most one commit per minute. Run 'vxs log --by dom{0}' to "
                    "see its changes; raise {3} in [history] to allow more",
                    domid, format_size(options_.guest_burst_bytes),
                    task_.follow().in_memory() ? "hour" : "day",
                    options_.guest_burst_bytes < task_.follow().guest_burst_bytes()
                        ? "max-size"
                        : "guest-burst"));
  }
  log_warnings(writer);
  const store::HistoryStats stats = writer.stats();
  progress_.set_durable_seq(writer.durable_seq());
  progress_.set_is_resynchronised(resync_from_ == 0);
  const std::string_view rules = writer.added_rules().substr(0, kMaxReportedRuleBytes);
  options_.added_rules = rules.substr(0, rules.rfind('\n') + 1);
  progress_.set_added_rules(options_.added_rules);
  progress_.set_commits(stats.commits);
  progress_.set_packs(stats.packs);
  progress_.mutable_over_quota_domains()->Assign(stats.over_quota_domains.begin(),
                                                 stats.over_quota_domains.end());
  send_progress();
}

// --- Errors -----------------------------------------------------------------

bool Follower::fail(const Error& error) {
  progress_.clear_deferred_seq();
  if (error.code == store::HistoryWriter::kNeedsRepair && ++repairs_ <= kMaxImmediateRepairs) {
    reopen_immediately_ = true;
    return false;
  }
  if (is_directory_replaced()) return false;
  needs_new_process_ = is_blocked_by_root(error);
  if (needs_new_process_) {
    daemon_.log(kInfo, "history: restarting to take over the files that root has created");
    return false;
  }
  if (error.code == ENOSPC) {
    awaits_space_ = space_shortfall() != 0;
    if (awaits_space_) return false;
    // There is enough space for a full tree. If the pack of pending changes has failed again and
    // still does not fit, replace those changes with a gap commit.
    const bool fits =
        keep_free_env_.last_rejected_bytes() <= keep_free_env_.space(options_.repository).free;
    if (failing() && !fits) skip_reason_ = LossCause::kLowDiskSpace;
  }
  if (!failing()) {
    progress_.set_state(pb::Progress::STATE_FAILING);
    daemon_.log(kError, fmt::format("cannot write history: {}. Xenstore is unaffected; the history "
                                    "resumes automatically once the problem is fixed",
                                    error.text()));
  }
  return false;
}

/// Ends the failing state. Called after a successful write or when nothing is left to write; merely
/// opening the repository does not prove that it is writable.
void Follower::clear_failure() {
  repairs_ = 0;
  has_retried_for_space_ = false;
  progress_.clear_has_final_attempt_failed();
  if (failing()) {
    progress_.set_state(pb::Progress::STATE_WRITING);
    is_suspension_logged_ = false;
    daemon_.log(kInfo, "history resumed");
  }
}

std::uint64_t Follower::space_shortfall() {
  const DiskSpace space = env_->space(options_.repository);
  const std::uint64_t tree = daemon_.state().tree_bytes() * kGitBytesPerHeapByte;
  const std::uint64_t reserved = keep_free_env_.min_free_bytes(space);
  const std::uint64_t usable = space.total - std::min(space.total, reserved);
  const std::uint64_t needed =
      tree + reserved +
      std::min({kResumeMarginBytes, keep_free_env_.limit().bytes(space), usable / 4});
  return needed - std::min(needed, space.free);
}

std::string Follower::spare_file() const { return options_.repository + '/' + store::kSpareFile; }

std::uint64_t Follower::wanted_spare_bytes() const {
  const std::uint64_t tree = std::bit_ceil(daemon_.state().tree_bytes() * kGitBytesPerHeapByte);
  return std::max(kMinSpareFileBytes,
                  options_.max_size == 0 ? tree : std::min(tree, options_.max_size / 32));
}

void Follower::create_spare_file() {
  spare_bytes_ = wanted_spare_bytes();
  const bool exists = env_->exists(spare_file());
  if (task_.follow().in_memory() || (exists && awaits_space_)) return;
  if (is_ending() && !awaits_space_) return;  // The last records may need its space.
  const DiskSpace space = env_->space(options_.repository);
  const std::uint64_t bytes = std::min({spare_bytes_, space.total / 64, space.free});
  // During a suspension, take back whatever is left of it before another program does.
  if (bytes == 0 || (!awaits_space_ && bytes == space.free)) return;
  const auto file = exists ? env_->open_file(spare_file(), true) : env_->create_file(spare_file());
  if (!file || (*file)->size().value_or(0) >= bytes) return;
  if (!(*file)->preallocate(bytes) && !exists) (void)env_->remove_file(spare_file());
}

Result<void> Follower::maintain_suspended(std::unique_ptr<store::HistoryWriter>& writer) {
  if (!writer) {
    store::HistoryOptions options = options_;
    options.is_suspended = true;
    writer = VXS_TRY(store::open_history_writer(*env_, options));
  }
  auto result = [&]() -> Result<void> {
    VXS_TRY(writer->remove_superseded_packs());
    VXS_TRY(execute_command(*writer));
    return writer->enforce_limits();
  }();
  report_progress(*writer);
  if (!result) writer.reset();
  return result;
}

bool Follower::wait_for_space() {
  std::unique_ptr<store::HistoryWriter> writer;
  for (Clock::time_point retry_at; !is_directory_replaced();) {
    if (directory_ && (has_command() || Clock::now() >= retry_at)) {
      auto result = maintain_suspended(writer);
      if (!result && result.error().code == ENOSPC && env_->remove_file(spare_file())) {
        result = maintain_suspended(writer);
      }
      create_spare_file();
      if (!result && result.error().code != store::HistoryWriter::kNeedsRepair) {
        if (has_command()) {
          finish_command(result);
        } else if (retry_at == Clock::time_point() && progress_.durable_seq() != 0) {
          daemon_.log(pb::Log::LEVEL_WARNING,
                      "history: cannot apply max-size and max-age yet: " + result.error().text());
        }
        retry_at = Clock::now() + kSuspendedRetryPause;
      }
    }
    const std::uint64_t shortfall = space_shortfall();
    if (writer && (shortfall == 0 || stopping_ || is_final_attempt_due_)) writer->save_clock();
    if (is_final_attempt_due_) break;  // The waiting records may fit although a full tree does not.
    // Removing temporary files and superseded packs may have been enough, but try that only once.
    if (shortfall == 0 && (suspended() || !std::exchange(has_retried_for_space_, true))) break;
    suspend(shortfall);
    sent_progress_.clear();  // Always report, so that the daemon does not assume a hang.
    send_progress();
    if (stopping_) return false;
    (void)sleep(kRetryPause);
  }
  awaits_space_ = false;
  (void)env_->remove_file(spare_file());  // run_writer() restores its full size.
  if (!suspended()) return true;
  suspended_until_seq_ = daemon_.durable_seq();
  progress_.set_state(pb::Progress::STATE_FAILING);  // Cleared by the first successful write.
  send_progress();
  return true;
}

void Follower::suspend(std::uint64_t shortfall) {
  if (suspended()) return;
  progress_.set_state(pb::Progress::STATE_SUSPENDED);
  if (std::exchange(is_suspension_logged_, true)) return;
  constexpr std::uint64_t kMib = 1U << 20;
  daemon_.log(kError,
              fmt::format("history suspended: low disk space on {} (see keep-free in [history]). "
                          "Free {} to resume. Xenstore is unaffected, and no history is deleted; "
                          "it will have a gap if the journal fills up first",
                          options_.repository, format_size((shortfall / kMib + 1) * kMib)));
}

// --- Gaps -------------------------------------------------------------------

bool Follower::handle_gap(store::HistoryWriter& writer, const store::JournalTail& tail) {
  const Seq from = tail.position();
  if (writer.needs_snapshot()) return write_gap_commit(writer, from);
  const Seq reset_seq = from == resync_from_ ? 0 : tail.next_reset();
  return reset_seq == 0 ? write_gap_commit(writer, from)
                        : write_reset_commit(writer, from, reset_seq);
}

bool Follower::write_reset_commit(store::HistoryWriter& writer, Seq from, Seq reset_seq) {
  const LossCause cause = find_gap_cause(writer, from, reset_seq - 1);
  std::optional<Result<void>> result;
  const auto on_record = [&](const store::Record& record) {
    if (const auto* start = std::get_if<store::StartRecord>(&record)) {
      result = writer.add_reset(*start, from, cause);
    }
  };
  store::JournalTail tail(daemon_, perms_, reset_seq);
  auto next = tail.next(on_record);
  if (next == store::JournalTail::Next::kReset) next = tail.next(on_record);
  // The record is not durable yet, so try again later.
  if (next == store::JournalTail::Next::kEnd) {
    poll_daemon(kBusyPause);
    return true;
  }
  // The start record is missing if the journal was not writable when that daemon started.
  if (!result) return write_gap_commit(writer, from);
  if (!*result) return fail(result->error());
  if (!publish(writer)) return false;
  daemon_.log(kInfo, fmt::format("history: recorded a reset to the empty tree at #{}", reset_seq));
  if (from != reset_seq) {
    daemon_.log(kInfo, fmt::format("history: changes after #{} may be missing ({})", from - 1,
                                   loss_info(cause).reason));
  }
  return true;
}

LossCause Follower::find_gap_cause(const store::HistoryWriter& writer, Seq from, Seq to) const {
  const pb::Follow& follow = task_.follow();
  if (writer.needs_snapshot()) return LossCause::kDamage;
  if (to == follow.imported_seq()) return LossCause::kImport;
  if (skip_reason_) return *skip_reason_;
  LossCause known = from <= follow.gap_cause_until() ? store::parse_loss_cause(follow.gap_cause())
                                                     : LossCause::kUnknown;
  if (known == LossCause::kOtherLeader && writer.durable_seq() != 0 &&
      store::seq_distance(from, to).has_jump)
    return LossCause::kEtcdLoss;
  if (known == LossCause::kUnknown && from == resync_from_) known = LossCause::kDisabled;
  if (known == LossCause::kUnknown && writer.durable_seq() != 0 &&
      store::seq_distance(from, to).has_jump)
    return writer.ends_in_other_boot() ? LossCause::kUncleanShutdown : LossCause::kJournalLost;
  // An expected cause must not hide a suspension that has extended the gap.
  if (from <= suspended_until_seq_ && to > follow.gap_cause_until() &&
      known != LossCause::kReplaced)
    return LossCause::kLowDiskSpace;
  return known == LossCause::kUnknown ? LossCause::kLag : known;
}

Follower::Gap Follower::explain_gap(const store::HistoryWriter& writer, Seq from, Seq to) const {
  const Seq restored_seq = task_.follow().restored_seq();
  const bool is_first_commit = writer.durable_seq() == 0;
  if (is_first_commit) from = 1;
  LossCause cause = find_gap_cause(writer, from, to);
  const bool is_restore = !is_first_commit && cause != LossCause::kImport &&
                          store::seq_distance(from, restored_seq).has_jump;
  if (is_restore && cause == LossCause::kUncleanShutdown && task_.follow().is_clean_restore()) {
    if (to == restored_seq)
      return {fmt::format("{}; {}", store::kRebootReason, store::kRestoreReason)};
    from = restored_seq + 1;
    cause = find_gap_cause(writer, from, to);
  }
  Gap gap{.reason = std::string(loss_info(cause).reason), .from = from};
  if (is_restore) gap.reason.append("; ").append(store::kRestoreReason);
  // A history that begins with an import has no gap.
  if (cause == LossCause::kImport && is_first_commit) gap.from = 0;
  const store::SeqDistance missing = store::seq_distance(from - 1, to);
  const bool is_same_numbering =
      !missing.has_jump && from != resync_from_ && from > task_.follow().imported_seq();
  if (is_same_numbering && cause != LossCause::kDamage && cause != LossCause::kOtherState)
    gap.records = missing.records;
  return gap;
}

Result<void> Follower::record_lost_repository(const store::HistoryWriter& writer) {
  if (writer.durable_seq() != 0 || task_.follow().gap_cause_until() != 0 ||
      store::parse_loss_cause(task_.follow().gap_cause()) != LossCause::kReplaced)
    return {};
  store::RepositoryFiles files(*env_, options_.repository, options_.sync);
  const store::MissingPeriod period{
      .cause = LossCause::kReplaced, .end_us = unix_time_us(), .recorded_us = unix_time_us()};
  return store::record_missing_periods(files, {&period, 1});
}

bool Follower::write_gap_commit(store::HistoryWriter& writer, Seq from) {
  // The daemon sends the restored state only once.
  std::optional<Snapshot> snapshot = std::exchange(aggregate_snapshot_, std::nullopt);
  if (!snapshot || snapshot->seq != task_.follow().restored_seq()) {
    snapshot.reset();
    auto received = daemon_.get_snapshot(tree_stats_, perms_);
    if (!received) return fail(received.error());
    snapshot = *std::move(received);
  }
  const Seq seq = snapshot->seq;
  const bool is_repair = writer.needs_snapshot();
  // The snapshot precedes the first record to be skipped, so no gap commit is needed.
  if (!is_repair && skip_reason_ && seq < from) return true;
  update_redaction_rules(writer);
  const bool is_import = !is_repair && seq == task_.follow().imported_seq();
  const Gap gap = explain_gap(writer, from, seq);
  const auto added =
      writer.add_snapshot(snapshot->tree, seq, snapshot->time_us, gap.from, seq, gap.records,
                          gap.reason, domain_instances(snapshot->system),
                          {.state = &snapshot->system, .keeps_connections = !is_import});
  if (!added) return fail(added.error());
  snapshot.reset();  // Publishing needs memory too.
  if (!publish(writer)) return false;
  daemon_.log(kInfo, is_import || is_repair || gap.from == 0
                         ? fmt::format("history: recorded the {} state at #{}",
                                       is_import ? "imported" : "current", seq)
                         : fmt::format("history: recorded #{}..#{} as a single gap commit ({})",
                                       gap.from, seq, gap.reason));
  resync_from_ = 0;
  report_progress(writer);
  return true;
}

bool Follower::recover_lost_aggregate(store::HistoryWriter& writer, const store::JournalTail& tail,
                                      PublishScheduler& scheduler) {
  if (!writer.has_lost_aggregate()) {
    aggregate_snapshot_.reset();  // A reset to the empty tree may have made it unnecessary.
    return true;
  }
  if (!aggregate_snapshot_) {
    auto received = daemon_.get_snapshot(tree_stats_, perms_);
    if (!received) return fail(received.error());
    aggregate_snapshot_ = *std::move(received);
  }
  if (tail.position() <= aggregate_snapshot_->seq) return true;
  const Snapshot snapshot = *std::exchange(aggregate_snapshot_, std::nullopt);
  // If the tail is already past the snapshot, request a newer one next time.
  if (tail.position() != snapshot.seq + 1) return true;
  update_redaction_rules(writer);
  scheduler.mark_unpublished();
  const auto result = writer.recover_aggregate(snapshot.tree, snapshot.seq, snapshot.time_us,
                                               domain_instances(snapshot.system));
  return result ? true : fail(result.error());
}

// --- The main loop ----------------------------------------------------------

bool Follower::run_writer() {
  is_final_attempt_due_ = false;
  if (!directory_ && !is_directory_replaced()) {
    if (const auto acquired = acquire_directory(); !acquired) return fail(acquired.error());
  }
  if (is_directory_replaced()) return true;
  options_.redact.assign(daemon_.state().redact().begin(), daemon_.state().redact().end());
  auto writer = store::open_history_writer(keep_free_env_, options_);
  if (!writer) return fail(writer.error());
  if (const auto recorded = record_lost_repository(**writer); !recorded)
    return fail(recorded.error());
  if (const pb::Update& state = daemon_.state();
      state.has_last_seq() && (*writer)->durable_seq() > state.last_seq()) {
    // If the journal overtakes the repository, its records still do not apply to that tree.
    skip_reason_ = LossCause::kOtherState;
    return fail(Error{.message = fmt::format("{} ends at #{}, but the store is at #{}; reboot to "
                                             "continue it, or move the repository aside",
                                             options_.repository, (*writer)->durable_seq(),
                                             state.last_seq())});
  }
  report_progress(**writer);
  (void)store::save_file_system_size(*env_, options_.repository);
  create_spare_file();
  const bool is_finished = follow(**writer);
  if (is_finished && stopping_) (*writer)->save_clock();
  log_warnings(**writer);
  return is_finished;
}

bool Follower::publish(store::HistoryWriter& writer) {
  if (const auto result = writer.publish(); !result) return fail(result.error());
  clear_failure();
  if (wanted_spare_bytes() > spare_bytes_) create_spare_file();
  report_progress(writer);
  return true;
}

Result<bool> Follower::maintain(store::HistoryWriter& writer) {
  auto more = writer.maintain();
  if (!more && more.error().kind == Error::Kind::kDamaged) {
    // Logged once per damaged pack, because the writer skips that pack afterwards.
    daemon_.log(kError,
                fmt::format("history maintenance failed: {}. New changes are still recorded; "
                            "run 'vxs fsck' to check the repository",
                            more.error().text()));
    return true;
  }
  if (more && !*more) clear_failure();
  if (more) report_progress(writer);
  return more;
}

Result<Follower::BatchResult> Follower::read_records(store::HistoryWriter& writer,
                                                     store::JournalTail& tail,
                                                     PublishScheduler& scheduler) {
  Result<void> added;
  const auto add = [&](const store::Record& record) {
    scheduler.add_record(is_urgent(record, options_.exempt_domains));
    update_redaction_rules(writer);
    added = writer.add(record);
  };
  for (int i = 0; i < kRecordsPerBatch; ++i) {
    if (tail.position() == resync_from_) return BatchResult::kGap;
    const auto next = tail.next(add);
    if (!added) return tl::unexpected(added.error());
    if (next == store::JournalTail::Next::kEnd) return BatchResult::kEnd;
    if (next != store::JournalTail::Next::kRecord) return BatchResult::kGap;
    if (writer.pack_is_full() ||
        (aggregate_snapshot_ && tail.position() > aggregate_snapshot_->seq))
      break;
  }
  return BatchResult::kMore;
}

bool Follower::publish_if_due(store::HistoryWriter& writer, BatchResult batch_result, bool is_final,
                              PublishScheduler& scheduler) {
  const bool at_end = batch_result == BatchResult::kEnd;
  if (at_end && (is_final || !scheduler.has_unpublished() || scheduler.is_deferring())) {
    const auto written =
        writer.flush_aggregate(is_final ? store::HistoryWriter::kShutdownTime : unix_time_us());
    if (!written) return fail(written.error());
    if (*written) scheduler.mark_unpublished();
  }
  const bool immediately = batch_result == BatchResult::kGap || writer.pack_is_full() || is_final;
  if (!scheduler.has_unpublished() || !(immediately || scheduler.is_due())) return true;
  scheduler.on_publish(at_end);
  return publish(writer);
}

bool Follower::follow(store::HistoryWriter& writer) {
  PublishScheduler scheduler;
  std::optional<store::JournalTail> tail(std::in_place, daemon_, perms_, writer.durable_seq() + 1);
  while (true) {
    poll_daemon();
    if (is_directory_replaced()) return true;
    if (daemon_.take_publish_request()) {
      scheduler.request_publish();
      if (is_ending()) scheduler.hurry();
    }
    if (daemon_.take_urgent_request()) scheduler.request_urgent();
    if (!recover_lost_aggregate(writer, *tail, scheduler)) return false;
    writer.set_lag(scheduler.lag().count());
    const auto executed = execute_command(writer);
    if (!executed) return fail(executed.error());
    if (*executed) scheduler.request_publish();
    const auto batch_result = skip_reason_ || writer.needs_snapshot()
                                  ? BatchResult::kGap
                                  : read_records(writer, *tail, scheduler);
    if (!batch_result) return fail(batch_result.error());
    const bool is_final = (stopping_ && *batch_result == BatchResult::kEnd) ||
                          (*batch_result == BatchResult::kMore && is_too_far_behind(*tail));
    if (!publish_if_due(writer, *batch_result, is_final, scheduler)) return false;
    if (is_final) {
      if (*batch_result == BatchResult::kEnd) writer.remove_socket_file();
      return true;
    }
    if (*batch_result == BatchResult::kGap) {
      const Seq previous_seq = writer.durable_seq();
      if (!handle_gap(writer, *tail)) return false;
      skip_reason_ = {};
      if (stopping_ && writer.durable_seq() == previous_seq) return true;
      tail.emplace(daemon_, perms_, writer.durable_seq() + 1);
      scheduler.mark_caught_up();  // Restart the lag measurement after the gap.
    }
    if (*batch_result != BatchResult::kEnd) {
      scheduler.mark_behind();
      continue;
    }
    scheduler.mark_caught_up();
    if (!scheduler.has_unpublished()) {
      const auto more = is_ending() ? Result<bool>(false) : maintain(writer);
      if (!more) return fail(more.error());
      if (*more) {
        // Most maintenance runs only when all commits are published, so publish early.
        scheduler.request_publish();
        continue;
      }
      scheduler.mark_idle();
      scheduler.release_memory_if_idle(writer);
    } else if (scheduler.is_deferring()) {
      progress_.set_deferred_seq(tail->position() - 1);
      report_progress(writer);
    }
    const bool may_have_aggregate = !progress_.over_quota_domains().empty();
    const std::chrono::milliseconds wait_time = scheduler.wait_time();
    poll_daemon(may_have_aggregate ? std::min(wait_time, kAggregateCheckInterval) : wait_time);
  }
}

}  // namespace vxs::daemon::history
