#include "store/history/writer/history_writer.hh"

#include <algorithm>
#include <chrono>
#include <utility>
#include <variant>

#include "store/history/format/commit_message.hh"
#include "store/history/format/layout_version.hh"
#include "store/history/format/repository_setup.hh"
#include "store/history/format/subject.hh"

namespace vxs::store {
namespace {

/// Large packs need less compaction, but a pack must hold fewer than 4,000 commits. The rollup
/// processes only that many commits per published pack (Retention::update_rollups()) and would fall
/// behind.
constexpr std::uint64_t kMaxPackCommits = 3600;
/// The open pack is in memory, so this determines the peak memory usage while catching up.
constexpr std::size_t kMaxPackBytes = 1792U << 10U;
/// The number of existing commits to index per published pack and per maintenance step.
constexpr std::size_t kCommitsIndexedPerPack = 100;
constexpr std::size_t kCommitsIndexedPerStep = 4000;

}  // namespace

HistoryWriter::HistoryWriter(Env& env, const HistoryOptions& options)
    : options_(options), files_(env, options.repository, options.sync) {
  options_.boot_id = sanitise_name(options.boot_id);
  options_.host = sanitise_name(options.host);
  if (options_.host.empty()) options_.host = "localhost";
}

HistoryWriter::~HistoryWriter() = default;

Result<void> HistoryWriter::open() { return repair_on_damage(open_parts()); }

Result<void> HistoryWriter::open_parts() {
  // Check the version first, because prepare() deletes files.
  auto supported = check_layout_version(files_.env(), options_.repository);
  if (!supported && supported.error().kind != Error::Kind::kDamaged) return supported;
  VXS_TRY(files_.prepare(history_repository_setup(options_.host, options_.version)));
  VXS_TRY(repair_.check_files());
  redactor_.emplace(files_, deferred_error_, options_.redact);
  VXS_TRY(redactor_->open());
  write_socket_file();

  objects_ = VXS_TRY(ObjectStore::open(options_.repository));
  VXS_TRY(repair_.run(*objects_));
  objects_->pack().spool_to(files_.spool("open", options_.pack_bytes));
  compactor_.emplace(files_, *objects_);
  indexer_.emplace(files_, *objects_);
  main_.emplace(files_, *objects_, options_.host, options_.boot_id,
                [this](const MainBranch::Head& head) { on_commit(head); });
  conflicts_.emplace(files_, *objects_);
  pins_.emplace(files_, *objects_, *compactor_, deferred_error_, warnings_, options_.max_size);
  age_limit_.emplace(files_, *objects_, *main_, options_.max_age_seconds);
  retention_.emplace(files_, *objects_, *compactor_, *indexer_, *main_, *conflicts_, *pins_,
                     deferred_error_, options_.max_size);
  commits_.emplace(files_, *objects_, *main_, *conflicts_, *pins_, redactor_->redaction(),
                   options_);

  VXS_TRY(main_->open());
  needs_snapshot_ = repair_.state().has_value();
  durable_seq_ = std::max(main_->last_seq(), needs_snapshot_ ? repair_.state()->seq : 0);
  VXS_TRY(commits_->open());
  VXS_TRY(compactor_->open());
  VXS_TRY(age_limit_->open());
  if (age_limit_->oldest() != 0)
    deferred_error_.check(compactor_->forget_before(age_limit_->oldest()));
  // Delete superseded packs now. When the disk is full, the writer is reopened repeatedly and never
  // reaches maintain().
  deferred_error_.check(compactor_->remove_expired());
  deferred_error_.check(indexer_->start_at(main_->head().commit));
  return retention_->open();
}

void HistoryWriter::write_socket_file() {
  const std::string text = options_.socket + '\n' + options_.repository + '\n';
  const auto saved = files_.read_state("socket");
  if (options_.socket.empty() || (saved && *saved == text)) return;
  // Ignore errors, because the history must open even on a full disk. Without this file, readers
  // cannot ask the daemon to publish, so they see only the commits that are already published.
  (void)files_.write_state("socket", text, false);
}

Result<void> HistoryWriter::remove_superseded_packs() {
  VXS_TRY(compactor_->remove_expired(PackCompactor::Clock::now() + PackCompactor::kGracePeriod));
  return {};
}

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

tl::unexpected<Error> HistoryWriter::request_repair(const Error& cause,
                                                    RepairState::Suspect suspect) {
  // If even an empty history cannot take the snapshot, the caller must not reopen in a tight loop.
  const bool is_futile =
      repair_.state() && repair_.state()->suspect == RepairState::Suspect::kEverything;
  const auto requested = repair_.request(cause.message, suspect);
  fatal_error_ = requested ? Error{.code = is_futile ? 0 : kRewritten, .message = cause.message}
                           : requested.error();
  return tl::unexpected(*fatal_error_);
}

Result<void> HistoryWriter::add(const Record& record) {
  VXS_TRY(check_accepts_records());
  const Seq seq = std::visit([](const auto& typed_record) { return typed_record.seq; }, record);
  if (seq <= main_->last_seq()) return {};
  VXS_TRY(repair_on_damage(end_epoch_before(seq)));
  // If every file turns out to be intact, the snapshot suffices, because it skips the record.
  return repair_on_damage(commits_->add(record), RepairState::Suspect::kNothing);
}

Result<void> HistoryWriter::end_epoch_before(Seq seq) {
  if (!retention_->starts_epoch(seq)) return {};
  // A rewrite keeps each commit in the pack group where it found it, so commits must not change
  // groups while it runs. Ending the epoch would move them to a new group, so let this epoch
  // continue into the next one.
  if (is_redacting()) return {};
  VXS_TRY(publish());
  // publish() may have completed a rewrite. Further changes here would not match the new history.
  VXS_TRY(check_usable());
  if (is_redacting()) return {};  // It may also have started one.
  return fatal_on_error(retention_->catch_up_and_end_epoch());
}

void HistoryWriter::on_commit(const MainBranch::Head& head) {
  indexer_->enqueue(head.commit);
  retention_->enqueue(head.commit);
  if (open_pack_commits_++ == 0) open_pack_start_time_ = head.time;
  deferred_error_.check(age_limit_->on_commit(head.time));
  ++total_commits_;
}

Result<void> HistoryWriter::add_snapshot(const Tree& tree, Seq seq, std::int64_t time_us,
                                         Seq gap_from, Seq gap_to, std::uint64_t changes,
                                         std::string_view reason,
                                         std::span<const DomainSnapshot> domains) {
  VXS_TRY(check_usable());
  if (needs_snapshot_) {
    if (seq < durable_seq_) {
      return rejected("cannot continue the history at #" + std::to_string(seq) +
                      ": it had already reached #" + std::to_string(durable_seq_));
    }
    gap_from = main_->last_seq() + 1;
    gap_to = seq;
  }
  VXS_TRY(repair_on_damage(
      commits_->add_snapshot(tree, seq, time_us, gap_from, gap_to, changes, reason, domains)));
  needs_snapshot_ = false;
  return {};
}

Result<void> HistoryWriter::add_gap(Seq seq, std::int64_t time_us, std::string_view reason) {
  VXS_TRY(check_accepts_records());
  return repair_on_damage(commits_->add_gap(seq, time_us, reason));
}

Result<void> HistoryWriter::add_reset(const StartRecord& start, Seq from) {
  VXS_TRY(check_accepts_records());
  return repair_on_damage(commits_->add_reset(start, from));
}

Result<bool> HistoryWriter::flush_aggregate(std::int64_t time_us) {
  VXS_TRY(check_usable());
  return repair_on_damage(commits_->flush_aggregate(time_us), RepairState::Suspect::kNothing);
}

Result<void> HistoryWriter::recover_aggregate(const Tree& tree, Seq seq, std::int64_t time_us,
                                              std::span<const DomainSnapshot> domains) {
  VXS_TRY(check_accepts_records());
  return repair_on_damage(commits_->recover_aggregate(tree, seq, time_us, domains));
}

bool HistoryWriter::pack_is_full() const noexcept {
  return open_pack_commits_ >= kMaxPackCommits || objects_->pack().bytes() >= kMaxPackBytes;
}

Result<void> HistoryWriter::publish() {
  VXS_TRY(check_usable());
  if (needs_snapshot_) return {};
  return repair_on_damage(publish_all());
}

Result<void> HistoryWriter::publish_all() {
  VXS_TRY(fatal_on_error(commits_->flush_squash()));
  // Save the pending flag before updating `main`. Otherwise a crash in between would hide the fact
  // that an aggregate commit is missing.
  if (commits_->has_pending_aggregate()) VXS_TRY(commits_->save_quota_state());
  // Index the new commits while they are still in memory.
  deferred_error_.check(indexer_->process_queue());
  if (!is_stopping()) VXS_TRY(fatal_on_error(retention_->update_rollups()));
  VXS_TRY(publish_pack());
  VXS_TRY(conflicts_->publish());
  VXS_TRY(pins_->publish_crash_pins());
  VXS_TRY(main_->publish(durable_seq_));
  VXS_TRY(commits_->save_quota_state());
  durable_seq_ = main_->last_seq();
  if (repair_.state()) VXS_TRY(repair_.finish());
  return is_stopping() ? Result<void>{} : maintain_after_publish();
}

Result<void> HistoryWriter::publish_pack() {
  PackBuilder& pack = objects_->pack();
  if (pack.object_count() == 0) return {};
  const auto finished = VXS_TRY(pack.finish(objects_->hasher()));
  VXS_TRY(files_.publish_pack(finished));
  open_pack_commits_ = 0;
  published_objects_ += finished.objects;
  published_bytes_ += finished.pack.size + finished.index.size();
  compactor_->add_pack(finished, open_pack_start_time_);
  pack.reset();
  return {};
}

Result<void> HistoryWriter::maintain_after_publish() {
  commits_->trim_cache();
  deferred_error_.check(indexer_->publish());
  check_age();
  VXS_TRY(is_redacting() ? run_redaction_step() : fatal_on_error(retention_->enforce_size_limit()));
  if (fatal_error_) return {};  // A rewrite has completed and includes all published commits.
  // Everything is published at this point, so compaction errors can be deferred.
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
  VXS_TRY(repair_.check_packs(*compactor_, true));
  if (repair_.is_due()) return request_repair(result.error(), RepairState::Suspect::kNothing);
  return result;
}

Result<bool> HistoryWriter::run_maintenance_step() {
  VXS_TRY(deferred_error_.take());
  check_age();
  if (is_redacting()) {
    VXS_TRY(run_redaction_step());
    VXS_TRY(check_usable());
    return true;
  }
  if (auto result = repair_on_damage(fatal_on_error(retention_->step())); !result || *result) {
    return result;
  }
  if (auto result = indexer_->step(kCommitsIndexedPerStep); !result || *result) return result;
  return compactor_->step();
}

Result<void> HistoryWriter::pin(const std::string& name, const ObjectId& commit) {
  // If a rewrite has completed, the new history would replace this one and lose the pin.
  VXS_TRY(check_usable());
  return pins_->add(name, commit, retention_->truncating_epoch());
}

Result<void> HistoryWriter::unpin(const std::string& name) {
  VXS_TRY(check_usable());
  return pins_->remove(name);
}

void HistoryWriter::redact(std::vector<std::string> globs) {
  redactor_->configure(std::move(globs));
}

Result<void> HistoryWriter::redact_history(const std::string& glob) {
  VXS_TRY(check_usable());
  return redactor_->add_rule(glob, compactor_->bytes_in_use());
}

bool HistoryWriter::is_redacting() const noexcept {
  return !fatal_error_ && !commits_->fatal_error() && !retention_->is_copying() &&
         redactor_->has_work();
}

void HistoryWriter::check_age() {
  if (options_.max_age_seconds == 0 || redactor_->has_work()) return;
  const std::int64_t now =
      options_.clock ? options_.clock()
                     : std::chrono::system_clock::to_time_t(std::chrono::system_clock::now());
  const auto cutoff = age_limit_->poll(now);
  deferred_error_.check(cutoff);
  if (cutoff && *cutoff) redactor_->expire(**cutoff);
}

Result<void> HistoryWriter::run_redaction_step() {
  const bool is_complete = VXS_TRY(redactor_->step(*objects_, *compactor_, total_commits_));
  if (is_complete) {
    // If this fails, the next writer merely repeats the rewrite.
    if (const auto oldest = redactor_->oldest_time()) (void)age_limit_->set_oldest(*oldest);
    // Records added since the last publish() are replayed from the journal.
    fatal_error_ =
        Error{.code = kRewritten, .message = "the history was rewritten and must be reopened"};
  }
  return {};
}

void HistoryWriter::release_memory() noexcept {
  indexer_->release_memory();
  retention_->release_memory();
  objects_->close();
  objects_->pack().shrink();
  commits_->release_memory();
  main_->release_memory();
}

HistoryStats HistoryWriter::stats() const {
  HistoryStats stats = commits_->stats();
  stats.commits = total_commits_;
  stats.objects = published_objects_;
  stats.bytes = published_bytes_;
  stats.packs = compactor_->pack_count();
  if (redactor_->has_pending_rules()) {
    stats.redact_written_bytes = redactor_->written_bytes();
    stats.redact_total_bytes = std::max<std::uint64_t>(1, compactor_->bytes_in_use());
    stats.redact_error = redactor_->halt_reason();
  }
  return stats;
}

Result<std::unique_ptr<HistoryWriter>> open_history_writer(Env& env,
                                                           const HistoryOptions& options) {
  auto writer = std::make_unique<HistoryWriter>(env, options);
  VXS_TRY(writer->open());
  return writer;
}

}  // namespace vxs::store
