#include "store/history/writer/history_writer.hh"

#include <algorithm>
#include <array>
#include <numeric>
#include <utility>

#include "protocol/escape.hh"
#include "store/base/result.hh"
#include "store/base/time_text.hh"
#include "store/history/format/subject.hh"
#include "store/history/git/commit_object.hh"
#include "store/history/redact/history_rewrite.hh"
#include "store/history/retention/epoch_copy.hh"
#include "store/history/retention/rollup_branch.hh"

namespace vxs::store {
namespace {

/// Large packs need less compaction, but a pack must hold fewer than 4,000 commits. The rollup
/// processes only that many commits per published pack (kCommitsPerStep) and would fall behind.
constexpr std::uint64_t kMaxPackCommits = 3600;
constexpr std::size_t kMaxPackBytes = 8U << 20U;
constexpr std::size_t kMaxCachedValues = 32768;
/// Approximate size of a directory that is stored as a delta.
constexpr std::uint64_t kBytesPerDirectory = 112;
/// The number of existing commits to index per published pack and per maintenance step.
constexpr std::size_t kCommitsIndexedPerPack = 100;
constexpr std::size_t kCommitsIndexedPerStep = 4000;

/// Converts a timestamp to Git's format, which is non-negative seconds.
std::int64_t git_seconds(std::int64_t time_us) noexcept {
  return std::max<std::int64_t>(0, time_us / kSecondUs);
}

}  // namespace

HistoryWriter::HistoryWriter(Env& env, const HistoryOptions& options)
    : options_(options),
      redaction_(options.redact),
      files_(env, options.repository, options.sync),
      squash_policy_(options.squash_rate, options.exempt_domains),
      quota_(options.guest_burst_bytes, options.guest_bytes_per_day, options.exempt_domains) {
  options_.boot_id = sanitise_name(options.boot_id);
  options_.host = sanitise_name(options.host);
  if (options_.host.empty()) options_.host = "localhost";
}

HistoryWriter::~HistoryWriter() = default;

Result<void> HistoryWriter::prepare_shadow() {
  if (shadow_ready_) return {};
  vm_names_->clear();
  if (head_.commit.is_null()) {
    shadow_->start_empty();
  } else if (auto result = shadow_->open(head_.tree); !result) {
    return result;
  }
  shadow_ready_ = true;
  return {};
}

Result<void> HistoryWriter::add(const Record& record) {
  const auto [seq, time_us] = std::visit(
      [](const auto& typed_record) { return std::pair(typed_record.seq, typed_record.time_us); },
      record);
  if (fatal_error_) return tl::unexpected(*fatal_error_);
  if (seq <= last_added_seq_) return {};
  VXS_TRY(end_epoch_before(seq));
  VXS_TRY(flush_aggregate(time_us));
  if (squash_.empty()) charged_pack_bytes_ = objects_->pack().bytes();
  auto result = add_record(record);
  if (!result) {
    shadow_ready_ = false;  // The record may have been partially applied.
    if (!squash_.empty()) fatal_error_ = result.error();
    return result;
  }
  last_added_seq_ = seq;
  if (!squash_.empty()) return {};  // The shadow tree has unflushed changes and cannot be trimmed.
  if (shadow_->memory() > options_.cache_bytes / 4 * 5) shadow_->trim(options_.cache_bytes);
  return {};
}

Result<void> HistoryWriter::add_record(const Record& record) {
  if (const auto* state = std::get_if<StateRecord>(&record)) return add_state(*state);
  VXS_TRY(prepare_shadow());
  if (const auto* commit = std::get_if<CommitRecord>(&record)) return add_commit(*commit);
  if (const auto* conflict = std::get_if<ConflictRecord>(&record)) return add_conflict(*conflict);
  return add_start(std::get<StartRecord>(record));
}

Result<void> HistoryWriter::add_start(const StartRecord& record) {
  VXS_TRY(flush_squash());
  set_boot_id(sanitise_name(record.boot_id));
  return {};
}

void HistoryWriter::set_boot_id(std::string_view id) {
  boot_id_ = id;
  if (id == options_.boot_id) host_ = options_.host;
}

std::string HistoryWriter::format_author(const MessageParts& parts) const {
  const std::string name =
      parts.by_daemon ? "vxenstored" : "dom" + std::to_string(parts.origin.domid);
  return name + " <" + name + '@' + host_ + '>';
}

ObjectId HistoryWriter::write_commit(const ObjectId& tree, std::span<const ObjectId> parents,
                                     std::string_view author, std::int64_t time_us,
                                     std::string_view message) {
  const std::int64_t time = git_seconds(time_us);
  scratch_.clear();
  const std::string committer = format_daemon_identity(host_);
  append_commit(scratch_, {.tree = tree,
                           .parents = parents,
                           .author = author,
                           .author_time = time,
                           .committer = committer,
                           .committer_time = std::max(time, head_.time),
                           .message = message});
  const ObjectId id = objects_->hasher().hash(ObjectType::kCommit, scratch_);
  objects_->pack().add(id, ObjectType::kCommit, scratch_);
  return id;
}

void HistoryWriter::advance_head(const ObjectId& commit, const ObjectId& tree, Seq seq,
                                 std::int64_t time_us, Seq first_seq) {
  head_ = {commit, tree, seq, std::max(git_seconds(time_us), head_.time)};
  window_->push({seq, commit, tree, first_seq == 0 ? seq : first_seq});
  has_unpublished_commits_ = true;
  indexer_->enqueue(commit);
  queue_for_rollup(commit);
  if (open_pack_commits_++ == 0) open_pack_start_time_ = head_.time;
  ++stats_.commits;
}

void HistoryWriter::cache_formatted_value(const StoredValue& stored, std::string_view value) {
  if (stored.id.is_null()) return;
  if (formatted_values_.size() >= kMaxCachedValues) formatted_values_.clear();
  formatted_values_.try_emplace(stored.id, format_value(value));
}

Result<std::string> HistoryWriter::format_stored_value(std::string_view path,
                                                       const StoredValue& stored) {
  if (stored.id.is_null()) return format_value({});
  const bool is_escaped = stored.mode == EntryMode::kEscaped;
  const auto it = is_escaped ? formatted_values_.end() : formatted_values_.find(stored.id);
  if (it != formatted_values_.end()) {
    // Cached text is not masked, and masking needs the complete value.
    const std::string& cached = it->second;
    const bool is_plain =
        !cached.ends_with(kEllipsis) && !protocol::may_contain_credentials(cached);
    if (is_plain || !redaction_.masks(path)) return cached;
  }
  std::string text;
  VXS_TRY(objects_->read(stored.id, ObjectType::kBlob, text));
  if (text.ends_with('\n')) text.pop_back();
  if (is_escaped) {
    if (text == kRedacted || text == kOmitted) return text;
    text = protocol::unescape(text).value_or(text);
  } else {
    cache_formatted_value(stored, text);
  }
  // The value may have been stored before masking was enabled.
  return format_value(redaction_.mask(path, text).value_or(text));
}

Result<std::vector<FormattedChange>> HistoryWriter::apply_all(ShadowTree& tree,
                                                              std::span<const Change> changes,
                                                              Seq seq, bool best_effort,
                                                              bool with_values) {
  std::vector<FormattedChange> formatted;
  formatted.reserve(changes.size());
  for (const Change& change : changes) {
    const auto applied =
        VXS_TRY(best_effort ? tree.apply_leniently(change, seq) : tree.apply(change, seq));
    FormattedChange& entry = formatted.emplace_back();
    entry.kind = change.kind;
    entry.implicit = change.implicit;
    entry.parent_became_directory = applied.parent_became_directory;
    entry.path = change.path;
    if (!with_values) continue;
    if (change.kind == ChangeKind::kSetPerms) {
      if (change.perms) entry.value = format_permissions(change.perms->entries());
      continue;
    }
    if (change.kind == ChangeKind::kRemove) continue;
    if (redaction_.hides(change.path, change.value)) {
      entry.value = kRedacted;
      continue;
    }
    const auto masked = redaction_.mask(change.path, change.value);
    if (!masked) cache_formatted_value(applied.new_value, change.value);
    if (change.kind == ChangeKind::kWrite) {
      auto old_value = format_stored_value(change.path, applied.old_value);
      if (!old_value) return tl::unexpected(old_value.error());
      // An empty value is never hidden, but the value that it replaces must be.
      if (change.value.empty() && *old_value != format_value({}) &&
          redaction_.hides(change.path, *old_value)) {
        *old_value = kRedacted;
      }
      entry.value = *std::move(old_value);
      entry.value += kValueArrow;
    }
    entry.value += format_value(masked ? *masked : change.value);
  }
  return formatted;
}

Result<HistoryWriter::Branch> HistoryWriter::write_branch(const CommitWindow::Match& base,
                                                          std::span<const Change> changes,
                                                          MessageParts parts) {
  ShadowTree tree(*objects_, shadow_.get());
  VXS_TRY(tree.open(base.tree));
  const auto formatted = VXS_TRY(apply_all(tree, changes, parts.seq, true, true));
  const auto root = VXS_TRY(tree.flush());
  parts.changes = formatted;
  // Record which base was used if the transaction's real base is outside the commit window or was
  // squashed with later records.
  if (base.seq > parts.base_seq || base.predates_seq) parts.base_used = base.seq;
  const std::string message = make_message(parts);
  return Branch{write_commit(root, {&base.commit, 1}, format_author(parts), parts.time_us, message),
                base};
}

Result<void> HistoryWriter::add_commit(const CommitRecord& record) {
  MessageParts parts;
  parts.seq = record.seq;
  parts.time_us = record.time_us;
  parts.origin = record.origin;
  parts.by_daemon = record.kind == CommitKind::kDaemon;
  parts.in_transaction =
      record.kind == CommitKind::kTransaction || record.kind == CommitKind::kMerge;
  parts.tx_id = record.tx_id;
  parts.base_seq = record.base_seq;
  parts.note = record.note;
  parts.boot_id = boot_id_;
  parts.lookup_vm_name = &lookup_vm_name_;

  const bool by_guest = !parts.by_daemon && !head_.commit.is_null();
  if (by_guest &&
      quota_.is_over_quota(record.origin.domid, record.origin.incarnation, record.time_us)) {
    squash_policy_.charge_omitted(record.origin.domid, record.time_us);
    return add_to_aggregate(record);
  }
  const bool best_effort =
      aggregate_.extract_overlapping(record.changes, partial_aggregate_) || has_lost_aggregate_;
  if (!partial_aggregate_.empty()) {
    VXS_TRY(write_aggregate(partial_aggregate_, record.time_us));
  }
  if (by_guest) {
    const unsigned max_records = squash_policy_.admit(record.origin.domid, record.time_us, lag_us_);
    if (max_records > 1) return add_to_squash(record, parts, max_records, best_effort);
  }
  VXS_TRY(flush_squash());
  // This must follow flush_squash(), whose commit message may look up VM names.
  vm_names_->begin_record(record.changes);
  std::array<ObjectId, 2> parents{head_.commit, ObjectId{}};
  std::size_t parent_count = head_.commit.is_null() ? 0 : 1;
  if (record.kind == CommitKind::kMerge && parent_count == 1) {
    const auto base = VXS_TRY(window_->find(record.base_seq));
    if (base.commit != head_.commit) {
      parts.kind = MessageKind::kBranch;
      const auto branch = VXS_TRY(write_branch(base, record.changes, parts));
      parents[parent_count++] = branch.commit;
      parts.kind = MessageKind::kMerge;
    }
  }

  const bool with_values = parts.kind == MessageKind::kOrdinary;
  const auto formatted =
      VXS_TRY(apply_all(*shadow_, record.changes, record.seq, best_effort, with_values));
  const auto root = VXS_TRY(shadow_->flush());
  parts.changes = formatted;
  const ObjectId commit = write_commit(root, std::span(parents).first(parent_count),
                                       format_author(parts), record.time_us, make_message(parts));
  vm_names_->end_record();
  advance_head(commit, root, record.seq, record.time_us);
  const auto result = add_splits(record.seq, record.time_us);
  if (!parts.by_daemon) charge(record.origin.domid);
  return result;
}

void HistoryWriter::charge(std::span<const DomId> domains, std::span<const std::uint64_t> costs) {
  const std::uint64_t pack_size = objects_->pack().bytes();
  const std::uint64_t bytes = pack_size - std::exchange(charged_pack_bytes_, pack_size);
  squash_policy_.charge(domains, bytes);
  const double total_cost = std::accumulate(costs.begin(), costs.end(), 0.0);
  for (std::size_t i = 0; i < domains.size(); ++i) {
    quota_.charge(domains[i],
                  static_cast<double>(bytes) * static_cast<double>(costs[i]) / total_cost);
  }
}

void HistoryWriter::charge(DomId domid) {
  constexpr std::uint64_t kFullCost = 1;
  charge({&domid, 1}, {&kFullCost, 1});
}

Result<void> HistoryWriter::add_to_squash(const CommitRecord& record, const MessageParts& parts,
                                          unsigned max_records, bool best_effort) {
  const std::size_t directories = shadow_->changed_directories();
  const std::uint64_t bytes = objects_->pack().bytes();
  vm_names_->begin_record(record.changes);
  const auto formatted =
      VXS_TRY(apply_all(*shadow_, record.changes, record.seq, best_effort, true));
  // The changed directories are not written until the flush, so estimate their size.
  const std::uint64_t cost =
      objects_->pack().bytes() - bytes +
      kBytesPerDirectory * (1 + shadow_->changed_directories() - directories);
  squash_.add(parts, formatted, cost);
  vm_names_->end_record();
  return squash_.count() >= max_records || squash_.is_full() ? flush_squash() : Result<void>{};
}

Result<void> HistoryWriter::flush_squash() {
  if (squash_.empty()) return {};
  const auto root = shadow_->flush();
  if (!root) {
    fatal_error_ = root.error();
    return tl::unexpected(root.error());
  }
  const ObjectId parent = head_.commit;
  MessageParts author = squash_.parts();
  author.by_daemon = !squash_.single_domain();
  const Seq seq = squash_.seq();
  const Seq first_seq = squash_.parts().seq;
  const std::int64_t time_us = squash_.time_us();
  const ObjectId commit =
      write_commit(*root, {&parent, 1}, format_author(author), time_us, squash_.message());
  if (squash_.count() > 1) stats_.squashed += squash_.count();
  advance_head(commit, *root, seq, time_us, first_seq);
  const auto result = add_splits(seq, time_us);
  charge(squash_.domains(), squash_.costs());
  squash_.clear();
  return result;
}

Result<void> HistoryWriter::add_splits(Seq seq, std::int64_t time_us) {
  for (const std::string& path : shadow_->take_pending_splits()) {
    const auto split = VXS_TRY(shadow_->split(path));
    if (!split) continue;
    const auto root = VXS_TRY(shadow_->flush());
    MessageParts daemon;
    daemon.by_daemon = true;
    const ObjectId parent = head_.commit;
    const ObjectId commit = write_commit(root, {&parent, 1}, format_author(daemon), time_us,
                                         make_split_message(path, seq, time_us, boot_id_));
    advance_head(commit, root, seq, time_us);
  }
  return {};
}

bool HistoryWriter::pack_is_full() const noexcept {
  return open_pack_commits_ >= kMaxPackCommits || objects_->pack().bytes() >= kMaxPackBytes;
}

Result<void> HistoryWriter::publish() {
  if (fatal_error_) return tl::unexpected(*fatal_error_);
  if (auto result = flush_squash(); !result) {
    fatal_error_ = result.error();
    return result;
  }
  // Save the pending flag before updating `main`. Otherwise a crash in between would hide the fact
  // that an aggregate commit is missing.
  const bool aggregate_pending = has_lost_aggregate_ || !aggregate_.empty();
  VXS_TRY(aggregate_pending ? save_quota_state() : Result<void>{});
  // Index the new commits while they are still in memory.
  defer_error(indexer_->process_queue());
  if (!is_stopping()) {
    VXS_TRY(update_rollups(kCommitsPerStep));
  }
  PackBuilder& pack = objects_->pack();
  if (pack.object_count() > 0) {
    const auto finished = VXS_TRY(pack.finish(objects_->hasher()));
    VXS_TRY(files_.publish_pack(finished));
    open_pack_commits_ = 0;
    stats_.objects += finished.objects;
    stats_.bytes += finished.pack.size + finished.index.size();
    compactor_->add_pack(finished, open_pack_start_time_);
    pack.reset();
    stats_.packs = compactor_->pack_count();
  }
  VXS_TRY(publish_conflicts());
  VXS_TRY(publish_crash_pins());
  // Save the last sequence number, so that the next start can read it without opening the
  // repository.
  const auto save_position = [this] {
    return last_added_seq_ > durable_seq_ ? save_last_seq() : Result<void>{};
  };
  const auto updated = has_unpublished_commits_
                           ? files_.write_ref(RepositoryFiles::kMain, head_.commit, save_position)
                           : save_position();
  if (!updated) return updated;
  has_unpublished_commits_ = false;
  VXS_TRY(save_quota_state());
  durable_seq_ = last_added_seq_;
  if (is_stopping()) return {};
  if (shadow_ready_) shadow_->trim(options_.cache_bytes);
  defer_error(indexer_->publish());
  VXS_TRY(is_redacting() ? run_redaction_step() : enforce_size_limit());
  if (fatal_error_) return {};  // A rewrite has completed and includes all published commits.
  // Everything is published at this point, so compaction errors can be deferred.
  auto needs_compaction = compactor_->reduce_backlog();
  while (needs_compaction && *needs_compaction && !is_stopping())
    needs_compaction = compactor_->reduce_backlog();
  defer_error(needs_compaction);
  defer_error(indexer_->step(kCommitsIndexedPerPack));
  stats_.packs = compactor_->pack_count();
  return {};
}

Result<bool> HistoryWriter::maintain() {
  if (fatal_error_) return tl::unexpected(*fatal_error_);
  if (deferred_error_) return tl::unexpected(*std::exchange(deferred_error_, std::nullopt));
  if (is_redacting()) {
    VXS_TRY(run_redaction_step());
    return !fatal_error_ ? Result<bool>(true) : tl::unexpected(*fatal_error_);
  }
  if (const auto result = run_retention_step(); !result || *result) return result;
  if (const auto result = indexer_->step(kCommitsIndexedPerStep); !result || *result) return result;
  auto more = compactor_->step();
  stats_.packs = compactor_->pack_count();
  return more;
}

void HistoryWriter::release_memory() noexcept {
  indexer_->release_memory();
  if (minute_rollup_) minute_rollup_->release_memory();
  objects_->close();
  objects_->pack().shrink();
  decltype(formatted_values_)().swap(formatted_values_);
  std::string().swap(scratch_);
}

HistoryStats HistoryWriter::stats() const {
  HistoryStats stats = stats_;
  stats.cache_bytes = shadow_->memory();
  if (std::ranges::any_of(rules_, &Rule::pending)) {
    stats.redact_written_bytes = rewrite_ ? rewrite_->bytes() : 0;
    stats.redact_total_bytes = std::max<std::uint64_t>(1, compactor_->bytes_in_use());
    stats.redact_error = redact_error_;
  }
  for (const auto& guest : quota_.over_quota_guests())
    stats.over_quota_domains.push_back(guest.domid);
  return stats;
}

Result<std::unique_ptr<HistoryWriter>> open_history_writer(Env& env,
                                                           const HistoryOptions& options) {
  auto writer = std::make_unique<HistoryWriter>(env, options);
  VXS_TRY(writer->open());
  return writer;
}

}  // namespace vxs::store
