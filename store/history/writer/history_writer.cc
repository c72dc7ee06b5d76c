#include "store/history/writer/history_writer.hh"

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <ctime>
#include <utility>
#include <variant>

#include "store/base/clocks.hh"
#include "store/base/time_text.hh"
#include "store/history/format/commit_message.hh"
#include "store/history/format/history_source.hh"
#include "store/history/format/layout_version.hh"
#include "store/history/format/repository_setup.hh"
#include "store/history/format/subject.hh"

namespace vxs::store {
namespace {

/// Large packs need less compaction, but delay publication.
constexpr std::uint64_t kMaxPackCommits = 3600;
/// The open pack is in memory, so this determines the peak memory usage while catching up.
constexpr std::size_t kMaxPackBytes = 1792U << 10U;
/// The number of existing commits to index per published pack and per maintenance step.
constexpr std::size_t kCommitsIndexedPerPack = 100;
constexpr std::size_t kCommitsIndexedPerStep = 4000;

}  // namespace

HistoryWriter::HistoryWriter(Env& env, const HistoryOptions& options)
    : options_(options),
      files_(env, options.repository, options.sync),
      expiry_files_(options.expiry_env == nullptr ? env : *options.expiry_env, options.repository,
                    options.sync) {
  options_.boot_id = sanitise_name(options.boot_id);
  options_.host = sanitise_name(options.host);
  if (options_.host.empty()) options_.host = "localhost";
}

HistoryWriter::~HistoryWriter() = default;

Result<void> HistoryWriter::open() {
  auto result = open_parts();
  return repair_ ? repair_on_damage(std::move(result)) : result;
}

Result<void> HistoryWriter::open_parts() {
  // Check the version first, because prepare() deletes files.
  auto supported = check_layout_version(files_.env(), options_.repository, options_.max_size);
  if (!supported && supported.error().kind != Error::Kind::kDamaged) return supported;
  VXS_TRY(files_.prepare(history_repository_setup(options_.host, options_.version)));
  objects_ = VXS_TRY(ObjectStore::open(options_.repository));
  objects_->pack().spool_to(files_.spool("open", options_.pack_bytes));
  compactor_.emplace(files_, *objects_);
  epochs_.emplace(expiry_files_, *objects_, *compactor_, warnings_, options_.log_removal);
  repair_.emplace(files_, *objects_, *compactor_, *epochs_, warnings_);
  indexer_.emplace(files_, *objects_);
  branches_.emplace(files_, *objects_, options_.host, options_.boot_id,
                    std::bind_front(&HistoryWriter::on_commit, this));
  retention_.emplace(expiry_files_, *epochs_, *compactor_, *indexer_,
                     ExpiryRules(options_.max_size, options_.max_age_seconds));
  commits_.emplace(files_, *objects_, *branches_, redaction_rules_.redaction(), options_);

  VXS_TRY(repair_->check_files());
  write_socket_file();
  redaction_rules_.configure(options_.redact);
  VXS_TRY(redaction_rules_.open(options_.added_rules));
  VXS_TRY(compactor_->open());
  VXS_TRY(epochs_->open());
  VXS_TRY(repair_->run());
  needs_snapshot_ = repair_->needs_snapshot();
  VXS_TRY(branches_->open(epochs_->current()));
  durable_seq_ = branches_->last_seq();
  VXS_TRY(commits_->open());
  VXS_TRY(indexer_->open(epochs_->all(), branches_->heads()));
  VXS_TRY(retention_->open(read_clocks()));
  deferred_error_.check(compactor_->remove_expired());
  VXS_TRY(expire());
  return branches_->publish(durable_seq_);  // A crash may have left `failed` behind.
}

void HistoryWriter::write_socket_file() {
  const std::string text = options_.socket + '\n' + options_.repository + '\n';
  const auto saved = files_.read_state("socket");
  if (options_.socket.empty() || (saved && *saved == text)) return;
  // Ignore errors, because the history must open even on a full disk. Without this file, readers
  // cannot ask the daemon to publish, so they see only the commits that are already published.
  (void)files_.write_state("socket", text, false);
}

Result<void> HistoryWriter::remove_superseded_packs() { return compactor_->remove_superseded(); }

void HistoryWriter::remove_socket_file() {
  if (!options_.socket.empty()) (void)files_.remove("vxenstored/socket");
}

Result<void> HistoryWriter::check_usable() const {
  if (fatal_error_) return tl::unexpected(*fatal_error_);
  if (commits_->fatal_error()) return tl::unexpected(*commits_->fatal_error());
  return {};
}

Result<void> HistoryWriter::check_accepts_records() const {
  VXS_TRY(check_usable());
  if (needs_snapshot_) return rejected("cannot add a record: the history needs a snapshot first");
  return {};
}

tl::unexpected<Error> HistoryWriter::request_repair(const std::string& cause,
                                                    std::set<EpochNumber> epochs) {
  // If the snapshot of the last repair failed too, give up the tree that it was based on. The
  // caller must then not reopen in a tight loop.
  if (needs_snapshot_) epochs.insert(epochs_->current().number);
  const auto requested = repair_->request(cause, epochs);
  fatal_error_ = requested ? Error{.code = needs_snapshot_ ? 0 : kNeedsRepair, .message = cause}
                           : requested.error();
  return tl::unexpected(*fatal_error_);
}

Result<void> HistoryWriter::report_damage(const std::set<EpochNumber>& numbers) {
  VXS_TRY(check_accepts_records());
  const auto error = request_repair("vxs fsck found missing or corrupt objects", numbers);
  return error.value().code == kNeedsRepair ? Result<void>{} : error;
}

Result<void> HistoryWriter::add(const Record& record) {
  VXS_TRY(check_accepts_records());
  const auto [seq, time_us] =
      std::visit([](const auto& typed) { return std::pair(typed.seq, typed.time_us); }, record);
  if (seq <= branches_->last_seq()) return {};
  VXS_TRY(start_epoch_if_old(time_us));
  return repair_on_damage(commits_->add(record));
}

void HistoryWriter::on_commit(BranchIndex branch, const ObjectId& commit, std::int64_t time_us) {
  // The commits that replace destroyed heads are boundaries, which their own epoch does not index.
  if (!needs_snapshot_ || !epochs_->current().awaits_snapshot()) indexer_->enqueue(branch, commit);
  if (!pending_start_ && epochs_->current().start.seq == 0 && epochs_->current().start.time_us == 0)
    pending_start_ = {.time_us = time_us};
  if (!is_ending_epoch_) retention_->add_change(time_us);
  ++open_pack_commits_;
  if (branch == kMainBranch) ++total_commits_;
}

std::int64_t HistoryWriter::now_us() const {
  if (options_.clock) return options_.clock() * kSecondUs;
  return unix_time_us();
}

AgeClock::Reading HistoryWriter::read_clocks() const {
  if (const auto& uptime = options_.uptime ? options_.uptime : options_.clock)
    return {now_us(), uptime() * kSecondUs, options_.boot_id};
  return {now_us(), since_boot_us(), options_.boot_id};
}

std::int64_t HistoryWriter::last_time_us() const {
  return last_record_us_.value_or(epochs_->head_time_us());
}

void HistoryWriter::save_clock() {
  if (!check_usable()) return;
  retention_->set_time(read_clocks());
  (void)retention_->save_times();  // A failure can only delay expiry.
}

Result<void> HistoryWriter::expire() {
  const PackBuilder& pack = objects_->pack();
  return fatal_on_error(
      retention_->expire(pack.bytes() + pack.object_count() * kIndexBytesPerObject));
}

Result<void> HistoryWriter::start_epoch() {
  // The copy may be spooled to disk before its size is known.
  VXS_TRY(retention_->expire(epochs_->current().tree_bytes));
  const EpochBoundary boundary = VXS_TRY(epochs_->copy_heads(branches_->heads()));
  VXS_TRY(expire());
  VXS_TRY(epochs_->start_next(boundary));
  branches_->start_epoch();
  deferred_error_.check(indexer_->start_epoch(epochs_->current().number));
  return expire();
}

Result<void> HistoryWriter::start_epoch_at(std::int64_t time_us) {
  VXS_TRY(commits_->flush_squash());
  // An earlier attempt may have had space for the marker, but not for the copy of the tree.
  const Branches::Head& head = branches_->head();
  if (head.seq != branches_->last_seq() ||
      head.commit == epochs_->current().start.heads[kMainBranch] ||
      !epochs_->is_epoch_marker(head.commit)) {
    is_ending_epoch_ = true;
    auto added = commits_->add_epoch_marker(time_us);
    is_ending_epoch_ = false;
    if (!added) return added;
  }
  VXS_TRY(publish_all());
  return fatal_on_error(start_epoch());
}

Result<void> HistoryWriter::end_old_epoch() {
  if (needs_snapshot_ || branches_->head().commit.is_null() ||
      parse_history_source(options_.boot_id).is_ingested())
    return {};
  return repair_on_damage(start_epoch_at(last_time_us()));
}

Result<void> HistoryWriter::start_epoch_if_old(std::int64_t time_us) {
  if (!checked_record_us_ || std::abs(time_us - *checked_record_us_) >= kSecondUs) {
    retention_->set_time(read_clocks());
    if (retention_->is_epoch_old(time_us)) VXS_TRY(end_old_epoch());
    checked_record_us_ = time_us;
  }
  last_record_us_ = time_us;
  return {};
}

Result<void> HistoryWriter::add_snapshot(const Tree& tree, Seq seq, std::int64_t time_us,
                                         Seq gap_from, Seq gap_to, std::uint64_t changes,
                                         std::string_view reason,
                                         std::span<const DomainSnapshot> domains,
                                         WatchSnapshot watches) {
  VXS_TRY(check_usable());
  VXS_TRY(start_epoch_if_old(time_us));
  const bool has_lost_heads = needs_snapshot_ && epochs_->current().awaits_snapshot();
  if (needs_snapshot_) {
    if (seq < durable_seq_) {
      return rejected("cannot continue the history at #" + std::to_string(seq) +
                      ": it had already reached #" + std::to_string(durable_seq_));
    }
    Seq kept_seq = durable_seq_;
    if (has_lost_heads && !epochs_->ended().empty()) {
      const Epoch& last = epochs_->ended().back();
      kept_seq = last.is_set_aside ? last.start.seq : last.end.seq;
    }
    gap_from = std::min(seq, kept_seq + 1);
    gap_to = seq;
  }
  VXS_TRY(repair_on_damage(commits_->add_snapshot(tree, seq, time_us, gap_from, gap_to, changes,
                                                  reason, domains, watches)));
  if (has_lost_heads) {
    if (!branches_->heads()[kFailedBranch].is_null()) branches_->add_failed_marker(time_us);
    branches_->start_epoch();
    pending_start_ = {seq, time_us, branches_->heads()};
  }
  needs_snapshot_ = false;
  return {};
}

Result<void> HistoryWriter::add_gap(Seq seq, std::int64_t time_us, std::string_view reason) {
  VXS_TRY(check_accepts_records());
  return repair_on_damage(commits_->add_gap(seq, time_us, reason));
}

Result<void> HistoryWriter::add_reset(const StartRecord& start, Seq from, LossCause cause) {
  VXS_TRY(check_accepts_records());
  VXS_TRY(start_epoch_if_old(start.time_us));
  return repair_on_damage(commits_->add_reset(start, from, cause));
}

Result<bool> HistoryWriter::flush_aggregate(std::int64_t time_us) {
  VXS_TRY(check_usable());
  if (commits_->has_pending_aggregate()) retention_->set_time(read_clocks());
  const bool has_commit = VXS_TRY(repair_on_damage(commits_->flush_aggregate(time_us)));
  if (has_commit) last_record_us_.reset();
  return has_commit;
}

Result<void> HistoryWriter::recover_aggregate(const Tree& tree, Seq seq, std::int64_t time_us,
                                              std::span<const DomainSnapshot> domains) {
  VXS_TRY(check_accepts_records());
  return repair_on_damage(commits_->recover_aggregate(tree, seq, time_us, domains));
}

bool HistoryWriter::pack_is_full() const noexcept {
  return open_pack_commits_ >= kMaxPackCommits ||
         objects_->pack().bytes() >=
             std::min<std::uint64_t>(kMaxPackBytes, retention_->epoch_capacity() / 2);
}

Result<void> HistoryWriter::publish() {
  VXS_TRY(check_usable());
  if (needs_snapshot_) return {};
  VXS_TRY(repair_on_damage(publish_all()));
  return is_stopping() ? Result<void>{} : repair_on_damage(maintain_after_publish());
}

Result<void> HistoryWriter::publish_all() {
  VXS_TRY(fatal_on_error(commits_->flush_squash()));
  // Save the pending flag before updating `main`. Otherwise a crash in between would hide the fact
  // that an aggregate commit is missing.
  if (commits_->has_pending_aggregate()) VXS_TRY(commits_->save_quota_state());
  // Index the new commits while they are still in memory.
  deferred_error_.check(indexer_->process_queue());
  VXS_TRY(publish_pack());
  if (pending_start_) VXS_TRY(fatal_on_error(epochs_->set_start(*pending_start_)));
  pending_start_.reset();
  checked_record_us_.reset();
  if (branches_->has_unpublished_commits()) VXS_TRY(retention_->save_times());
  VXS_TRY(commits_->watch_log().save_pending());
  VXS_TRY(branches_->publish(durable_seq_));
  commits_->watch_log().on_published();
  VXS_TRY(commits_->save_quota_state());
  durable_seq_ = branches_->last_seq();
  return repair_->needs_snapshot() ? repair_->finish() : Result<void>{};
}

Result<void> HistoryWriter::publish_pack() {
  PackBuilder& pack = objects_->pack();
  if (pack.object_count() == 0) return {};
  VXS_TRY(expire());
  const auto finished = VXS_TRY(pack.finish(objects_->hasher()));
  VXS_TRY(compactor_->publish_pack(finished, epochs_->current().number));
  open_pack_commits_ = 0;
  published_objects_ += finished.objects;
  published_bytes_ += finished.pack.size + finished.index.size();
  pack.reset();
  return {};
}

Result<void> HistoryWriter::maintain_after_publish() {
  commits_->trim_cache();
  deferred_error_.check(indexer_->publish());
  if (retention_->is_epoch_full() && !branches_->head().commit.is_null())
    VXS_TRY(fatal_on_error(start_epoch()));
  // Everything is published at this point, so compaction errors can be deferred.
  deferred_error_.check(compactor_->remove_expired());
  auto needs_compaction = compactor_->reduce_backlog();
  while (needs_compaction && *needs_compaction && !is_stopping()) {
    needs_compaction = compactor_->reduce_backlog();
  }
  deferred_error_.check(needs_compaction);
  deferred_error_.check(indexer_->step(kCommitsIndexedPerPack));
  return {};
}

Result<bool> HistoryWriter::maintain() {
  VXS_TRY(check_usable());
  if (needs_snapshot_) return false;
  auto result = run_maintenance_step();
  if (result || result.error().kind != Error::Kind::kDamaged) return result;
  const auto found = VXS_TRY(repair_->find_damage());
  if (found.empty()) return result;
  return request_repair(result.error().text(), found);
}

Result<void> HistoryWriter::enforce_limits() {
  VXS_TRY(check_usable());
  retention_->set_time(read_clocks());
  VXS_TRY(expire());
  if (needs_snapshot_ || branches_->head().commit.is_null()) return {};
  // Below keep-free, a copy of the tree is justified only if it lets an epoch expire.
  if (retention_->is_epoch_over() && (!options_.is_suspended || options_.max_age_seconds != 0))
    VXS_TRY(end_old_epoch());
  // The epoch can be full without a new commit, for example after max-size was lowered.
  if (!retention_->is_epoch_full() || is_stopping()) return {};
  VXS_TRY(repair_on_damage(publish_all()));
  return repair_on_damage(fatal_on_error(start_epoch()));
}

Result<bool> HistoryWriter::run_maintenance_step() {
  VXS_TRY(deferred_error_.take());
  VXS_TRY(enforce_limits());
  if (auto result = indexer_->step(kCommitsIndexedPerStep); !result || *result) return result;
  return compactor_->step();
}

Result<void> HistoryWriter::pin(const std::string& name, const ObjectId& commit) {
  VXS_TRY(check_usable());
  std::string text;
  if (!objects_->read_commit(commit, text))
    return rejected("cannot pin commit " + commit.hex() +
                    ": it is not in the history or has expired");
  return retention_->pin(name, commit);
}

Result<void> HistoryWriter::unpin(const std::string& name) {
  VXS_TRY(check_usable());
  return retention_->unpin(name);
}

void HistoryWriter::redact(std::vector<std::string> globs) {
  redaction_rules_.configure(std::move(globs));
}

Result<void> HistoryWriter::add_redaction_rules(std::span<const std::string> rules) {
  VXS_TRY(check_accepts_records());
  VXS_TRY(redaction_rules_.add(rules));
  if (branches_->head().commit.is_null()) return {};
  retention_->set_time(read_clocks());
  const std::int64_t time_us = options_.is_suspended ? last_time_us() : now_us();
  last_record_us_ = time_us;
  VXS_TRY(repair_on_damage(commits_->redact_tree(time_us)));
  return repair_on_damage(start_epoch_at(time_us));
}

Result<void> HistoryWriter::drop_epochs(const std::set<EpochNumber>& numbers) {
  VXS_TRY(check_usable());
  if (!numbers.empty() && *numbers.rbegin() >= epochs_->current().number) {
    return rejected("cannot drop epoch " + std::to_string(*numbers.rbegin()) +
                    ": it has not ended");
  }
  return fatal_on_error(retention_->drop(numbers, LossCause::kRedaction));
}

void HistoryWriter::release_memory() noexcept {
  indexer_->release_memory();
  objects_->close();
  objects_->pack().shrink();
  commits_->release_memory();
  branches_->release_memory();
}

HistoryStats HistoryWriter::stats() const {
  HistoryStats stats = commits_->stats();
  stats.commits = total_commits_;
  stats.objects = published_objects_;
  stats.bytes = published_bytes_;
  stats.packs = compactor_->packs().size();
  return stats;
}

Result<std::unique_ptr<HistoryWriter>> open_history_writer(Env& env,
                                                           const HistoryOptions& options) {
  auto writer = std::make_unique<HistoryWriter>(env, options);
  VXS_TRY(writer->open());
  return writer;
}

}  // namespace vxs::store
