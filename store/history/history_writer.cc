#include "store/history/history_writer.hh"

#include <algorithm>
#include <array>
#include <numeric>
#include <utility>

#include "protocol/escape.hh"
#include "store/history/commit_object.hh"
#include "store/history/epoch_copy.hh"
#include "store/history/history_rewrite.hh"
#include "store/history/minute_line.hh"
#include "store/history/subject.hh"
#include "store/history/time_text.hh"

namespace vxs::store {
namespace {

/// Large packs need less compaction. The upper bound comes from the rollup, which processes only
/// 4,000 commits per published pack (history_size.cc).
constexpr std::uint64_t kPackCommits = 3600;
constexpr std::size_t kPackBytes = 8U << 20U;
constexpr std::size_t kShownValues = 32768;
/// Approximate size of a directory that is stored as a delta.
constexpr std::uint64_t kBytesOfDirectory = 112;
/// Existing commits to index per published pack and per maintenance step.
constexpr std::size_t kIndexedPerPack = 100;
constexpr std::size_t kIndexedPerStep = 4000;

/// Converts a timestamp to Git's format, which is non-negative seconds.
std::int64_t git_seconds(std::int64_t time_us) noexcept {
  return std::max<std::int64_t>(0, time_us / kSecondUs);
}

}  // namespace

HistoryWriter::HistoryWriter(Env& env, const HistoryOptions& options)
    : options_(options),
      redaction_(options.redact),
      files_(env, options.repository, options.sync),
      rate_(options.fold_rate, options.without_fold_rate),
      share_(options.guest_at_once, options.guest_a_day, options.without_fold_rate) {
  options_.boot_id = plain_word(options.boot_id);
  options_.host = plain_word(options.host);
  if (options_.host.empty()) options_.host = "localhost";
}

HistoryWriter::~HistoryWriter() = default;

HistoryResult<void> HistoryWriter::ready_shadow() {
  if (shadow_ready_) return {};
  names_->clear();
  if (head_.commit.is_null()) {
    shadow_->start_empty();
  } else if (auto done = shadow_->open(head_.tree); !done) {
    return done;
  }
  shadow_ready_ = true;
  return {};
}

HistoryResult<void> HistoryWriter::add(const Record& record) {
  const auto [seq, time_us] =
      std::visit([](const auto& one) { return std::pair(one.seq, one.time_us); }, record);
  if (broken_) return tl::unexpected(*broken_);
  if (seq <= last_added_) return {};
  if (auto done = end_epoch_before(seq); !done) return done;
  if (const auto done = sum_up(time_us); !done) return tl::unexpected(done.error());
  if (fold_.empty()) pack_bytes_ = objects_->pack().bytes();
  auto done = add_record(record);
  if (!done) {
    shadow_ready_ = false;  // The record may have been partially applied.
    if (!fold_.empty()) broken_ = done.error();
    return done;
  }
  last_added_ = seq;
  if (!fold_.empty()) return {};  // The shadow tree has unflushed changes and cannot be trimmed.
  if (shadow_->memory() > options_.cache_bytes / 4 * 5) shadow_->trim(options_.cache_bytes);
  return {};
}

HistoryResult<void> HistoryWriter::add_record(const Record& record) {
  if (const auto* state = std::get_if<StateRecord>(&record)) return add_state(*state);
  if (auto ready = ready_shadow(); !ready) return ready;
  if (const auto* commit = std::get_if<CommitRecord>(&record)) return add_commit(*commit);
  if (const auto* conflict = std::get_if<ConflictRecord>(&record)) return add_conflict(*conflict);
  return add_start(std::get<StartRecord>(record));
}

HistoryResult<void> HistoryWriter::add_start(const StartRecord& record) {
  if (auto done = close_fold(); !done) return done;
  begin_boot(plain_word(record.boot_id));
  return {};
}

void HistoryWriter::begin_boot(std::string_view id) {
  boot_id_ = id;
  if (id == options_.boot_id) host_ = options_.host;
}

std::string HistoryWriter::author_of(const MessageParts& parts) const {
  const std::string name =
      parts.by_daemon ? "vxenstored" : "dom" + std::to_string(parts.origin.domid);
  return name + " <" + name + '@' + host_ + '>';
}

ObjectId HistoryWriter::write_commit(const ObjectId& tree, std::span<const ObjectId> parents,
                                     std::string_view author, std::int64_t time_us,
                                     std::string_view message) {
  const std::int64_t time = git_seconds(time_us);
  scratch_.clear();
  const std::string committer = daemon_of(host_);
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

void HistoryWriter::advance(const ObjectId& commit, const ObjectId& tree, Seq seq,
                            std::int64_t time_us, Seq first_seq) {
  head_ = {commit, tree, seq, std::max(git_seconds(time_us), head_.time)};
  window_->push({seq, commit, tree, first_seq == 0 ? seq : first_seq});
  main_moved_ = true;
  index_->follow(commit);
  follow_commit(commit);
  if (open_commits_++ == 0) open_since_ = head_.time;
  ++stats_.commits;
}

void HistoryWriter::remember(const StoredValue& stored, std::string_view value) {
  if (stored.id.is_null()) return;
  if (shown_.size() >= kShownValues) shown_.clear();
  shown_.try_emplace(stored.id, shown_value(value));
}

HistoryResult<std::string> HistoryWriter::show(std::string_view path, const StoredValue& stored) {
  if (stored.id.is_null()) return shown_value({});
  const bool is_escaped = stored.mode == EntryMode::kEscaped;
  const auto known = is_escaped ? shown_.end() : shown_.find(stored.id);
  if (known != shown_.end()) {
    // Cached text is not masked, and masking needs the complete value.
    const std::string& cached = known->second;
    const bool is_plain = !cached.ends_with(kEllipsis) && !protocol::may_hold_credentials(cached);
    if (is_plain || !redaction_.masks(path)) return cached;
  }
  std::string text;
  if (const auto read = objects_->read(stored.id, ObjectType::kBlob, text); !read) {
    return tl::unexpected(read.error());
  }
  if (text.ends_with('\n')) text.pop_back();
  if (is_escaped) {
    if (text == kRedacted || text == kLeftOut) return text;
    text = protocol::unescape(text).value_or(text);
  } else {
    remember(stored, text);
  }
  // The value may have been stored before masking was enabled.
  return shown_value(redaction_.mask(path, text).value_or(text));
}

HistoryResult<std::vector<ShownChange>> HistoryWriter::apply_all(ShadowTree& tree,
                                                                 std::span<const Change> changes,
                                                                 Seq seq, bool loosely,
                                                                 bool with_values) {
  std::vector<ShownChange> shown;
  shown.reserve(changes.size());
  for (const Change& change : changes) {
    const auto note = loosely ? tree.apply_loosely(change, seq) : tree.apply(change, seq);
    if (!note) return tl::unexpected(note.error());
    ShownChange& entry = shown.emplace_back();
    entry.kind = change.kind;
    entry.implicit = change.implicit;
    entry.parent_became = note->parent_became;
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
    if (!masked) remember(note->new_value, change.value);
    if (change.kind == ChangeKind::kWrite) {
      auto old = show(change.path, note->old_value);
      if (!old) return tl::unexpected(old.error());
      // An empty value is never hidden, but the value that it replaces must be.
      if (change.value.empty() && *old != shown_value({}) && redaction_.hides(change.path, *old)) {
        *old = kRedacted;
      }
      entry.value = *std::move(old) + "→";
    }
    entry.value += shown_value(masked ? *masked : change.value);
  }
  return shown;
}

HistoryResult<HistoryWriter::Branch> HistoryWriter::write_branch(const CommitWindow::Found& base,
                                                                 std::span<const Change> changes,
                                                                 MessageParts parts) {
  ShadowTree tree(*objects_, shadow_.get());
  if (const auto opened = tree.open(base.tree); !opened) return tl::unexpected(opened.error());
  const auto shown = apply_all(tree, changes, parts.seq, true, true);
  if (!shown) return tl::unexpected(shown.error());
  const auto root = tree.flush();
  if (!root) return tl::unexpected(root.error());
  parts.changes = *shown;
  // Record the base that was used if the real one is outside the window or was squashed with later
  // records.
  if (base.seq > parts.base_seq || base.older) parts.base_used = base.seq;
  const std::string message = make_message(parts);
  return Branch{write_commit(*root, {&base.commit, 1}, author_of(parts), parts.time_us, message),
                base};
}

HistoryResult<void> HistoryWriter::add_commit(const CommitRecord& record) {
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
  parts.name_of = &name_of_;

  const bool by_guest = !parts.by_daemon && !head_.commit.is_null();
  if (by_guest &&
      share_.is_beyond(record.origin.domid, record.origin.incarnation, record.time_us)) {
    rate_.left_out(record.origin.domid, record.time_us);
    return hold_back(record);
  }
  const bool loosely = summary_.make_way(record.changes, touched_) || lacks_summary_;
  if (!touched_.empty()) {
    if (auto done = write_summary(touched_, record.time_us); !done) return done;
  }
  if (by_guest) {
    const unsigned most = rate_.next(record.origin.domid, record.time_us, lag_us_);
    if (most > 1) return fold(record, parts, most, loosely);
  }
  if (auto done = close_fold(); !done) return done;
  // This must follow flush_squash(), whose commit message may look up VM names.
  names_->before(record.changes);
  std::array<ObjectId, 2> parents{head_.commit, ObjectId{}};
  std::size_t parent_count = head_.commit.is_null() ? 0 : 1;
  if (record.kind == CommitKind::kMerge && parent_count == 1) {
    const auto base = window_->find(record.base_seq);
    if (!base) return tl::unexpected(base.error());
    if (base->commit != head_.commit) {
      parts.kind = MessageKind::kBranch;
      const auto branch = write_branch(*base, record.changes, parts);
      if (!branch) return tl::unexpected(branch.error());
      parents[parent_count++] = branch->commit;
      parts.kind = MessageKind::kMerge;
    }
  }

  const bool with_values = parts.kind == MessageKind::kOrdinary;
  const auto shown = apply_all(*shadow_, record.changes, record.seq, loosely, with_values);
  if (!shown) return tl::unexpected(shown.error());
  const auto root = shadow_->flush();
  if (!root) return tl::unexpected(root.error());
  parts.changes = *shown;
  const ObjectId commit = write_commit(*root, std::span(parents).first(parent_count),
                                       author_of(parts), record.time_us, make_message(parts));
  names_->after();
  advance(commit, *root, record.seq, record.time_us);
  const auto done = add_splits(record.seq, record.time_us);
  if (!parts.by_daemon) charge(record.origin.domid);
  return done;
}

void HistoryWriter::charge(std::span<const DomId> domains, std::span<const std::uint64_t> costs) {
  const std::uint64_t now = objects_->pack().bytes();
  const std::uint64_t bytes = now - std::exchange(pack_bytes_, now);
  rate_.charge(domains, bytes);
  const double all = std::accumulate(costs.begin(), costs.end(), 0.0);
  for (std::size_t i = 0; i < domains.size(); ++i) {
    share_.charge(domains[i], static_cast<double>(bytes) * static_cast<double>(costs[i]) / all);
  }
}

void HistoryWriter::charge(DomId domid) {
  constexpr std::uint64_t kAll = 1;
  charge({&domid, 1}, {&kAll, 1});
}

HistoryResult<void> HistoryWriter::fold(const CommitRecord& record, const MessageParts& parts,
                                        unsigned most, bool loosely) {
  const std::size_t directories = shadow_->changed_directories();
  const std::uint64_t bytes = objects_->pack().bytes();
  names_->before(record.changes);
  const auto shown = apply_all(*shadow_, record.changes, record.seq, loosely, true);
  if (!shown) return tl::unexpected(shown.error());
  // The changed directories are not written until the flush, so estimate their size.
  const std::uint64_t cost = objects_->pack().bytes() - bytes +
                             kBytesOfDirectory * (1 + shadow_->changed_directories() - directories);
  fold_.add(parts, *shown, cost);
  names_->after();
  return fold_.count() >= most || fold_.is_full() ? close_fold() : HistoryResult<void>{};
}

HistoryResult<void> HistoryWriter::close_fold() {
  if (fold_.empty()) return {};
  const auto root = shadow_->flush();
  if (!root) {
    broken_ = root.error();
    return tl::unexpected(root.error());
  }
  const ObjectId parent = head_.commit;
  MessageParts author = fold_.parts();
  author.by_daemon = !fold_.one_domain();
  const Seq seq = fold_.seq();
  const Seq first_seq = fold_.parts().seq;
  const std::int64_t time_us = fold_.time_us();
  const ObjectId commit =
      write_commit(*root, {&parent, 1}, author_of(author), time_us, fold_.message());
  if (fold_.count() > 1) stats_.folded += fold_.count();
  advance(commit, *root, seq, time_us, first_seq);
  const auto done = add_splits(seq, time_us);
  charge(fold_.domains(), fold_.costs());
  fold_.clear();
  return done;
}

HistoryResult<void> HistoryWriter::add_splits(Seq seq, std::int64_t time_us) {
  for (const std::string& path : shadow_->take_splits()) {
    const auto split = shadow_->split(path);
    if (!split) return tl::unexpected(split.error());
    if (!*split) continue;
    const auto root = shadow_->flush();
    if (!root) return tl::unexpected(root.error());
    MessageParts daemon;
    daemon.by_daemon = true;
    const ObjectId parent = head_.commit;
    const ObjectId commit = write_commit(*root, {&parent, 1}, author_of(daemon), time_us,
                                         make_split_message(path, seq, time_us, boot_id_));
    advance(commit, *root, seq, time_us);
  }
  return {};
}

bool HistoryWriter::pack_is_full() const noexcept {
  return open_commits_ >= kPackCommits || objects_->pack().bytes() >= kPackBytes;
}

HistoryResult<void> HistoryWriter::publish() {
  if (broken_) return tl::unexpected(*broken_);
  if (auto done = close_fold(); !done) {
    broken_ = done.error();
    return done;
  }
  // Save the pending flag before updating main. Otherwise a crash in between would hide the fact
  // that an aggregate commit is missing.
  const bool is_missing = lacks_summary_ || !summary_.empty();
  if (auto done = is_missing ? note_beyond_share() : HistoryResult<void>{}; !done) return done;
  // Index the new commits while they are still in memory.
  report_later(index_->take_in());
  if (!is_stopping()) {
    if (auto done = follow_minutes(kCommitsPerStep); !done) return done;
  }
  PackBuilder& pack = objects_->pack();
  if (pack.object_count() > 0) {
    const auto finished = pack.finish(objects_->hasher());
    if (!finished) return tl::unexpected(finished.error());
    if (auto done = files_.publish_pack(*finished); !done) return done;
    open_commits_ = 0;
    stats_.objects += finished->objects;
    stats_.bytes += finished->pack.size + finished->index.size();
    keeper_->added(*finished, open_since_);
    pack.reset();
    stats_.packs = keeper_->pack_count();
  }
  if (auto done = publish_conflicts(); !done) return done;
  if (auto done = publish_crashes(); !done) return done;
  // Save the last sequence number, so that the next start can read it without opening the
  // repository.
  const auto note = [this] {
    return last_added_ > durable_seq_ ? note_newest() : HistoryResult<void>{};
  };
  const auto moved =
      main_moved_ ? files_.write_ref(RepositoryFiles::kMain, head_.commit, note) : note();
  if (!moved) return moved;
  main_moved_ = false;
  if (auto done = note_beyond_share(); !done) return done;
  durable_seq_ = last_added_;
  if (is_stopping()) return {};
  if (shadow_ready_) shadow_->trim(options_.cache_bytes);
  report_later(index_->publish());
  if (auto done = is_redacting() ? go_on_redacting() : hold_size(); !done) return done;
  if (broken_) return {};  // A rewrite has completed and includes all published commits.
  // Everything is published at this point, so compaction errors can be deferred.
  auto room = keeper_->make_room();
  while (room && *room && !is_stopping()) room = keeper_->make_room();
  report_later(room);
  report_later(index_->step(kIndexedPerPack));
  stats_.packs = keeper_->pack_count();
  return {};
}

HistoryResult<bool> HistoryWriter::maintain() {
  if (broken_) return tl::unexpected(*broken_);
  if (later_error_) return tl::unexpected(*std::exchange(later_error_, std::nullopt));
  if (is_redacting()) {
    if (const auto done = go_on_redacting(); !done) return tl::unexpected(done.error());
    return !broken_ ? HistoryResult<bool>(true) : tl::unexpected(*broken_);
  }
  if (const auto done = go_on_to_size(); !done || *done) return done;
  if (const auto done = index_->step(kIndexedPerStep); !done || *done) return done;
  auto more = keeper_->step();
  stats_.packs = keeper_->pack_count();
  return more;
}

void HistoryWriter::rest() noexcept {
  index_->rest();
  if (minutes_) minutes_->rest();
  objects_->close();
  objects_->pack().shrink();
  decltype(shown_)().swap(shown_);
  std::string().swap(scratch_);
}

HistoryStats HistoryWriter::stats() const {
  HistoryStats stats = stats_;
  stats.cache_bytes = shadow_->memory();
  if (std::ranges::any_of(rules_, &Rule::due)) {
    stats.redacted_bytes = rewrite_ ? rewrite_->bytes() : 0;
    stats.to_redact_bytes = std::max<std::uint64_t>(1, keeper_->bytes_in_use());
    stats.redact_error = redact_error_;
  }
  for (const auto& guest : share_.beyond()) stats.beyond_share.push_back(guest.domid);
  return stats;
}

HistoryResult<std::unique_ptr<HistoryWriter>> open_history_writer(Env& env,
                                                                  const HistoryOptions& options) {
  auto writer = std::make_unique<HistoryWriter>(env, options);
  if (const auto opened = writer->open(); !opened) return tl::unexpected(opened.error());
  return writer;
}

}  // namespace vxs::store
