#include "store/history/writer/working_tree.hh"

#include <array>
#include <cassert>
#include <numeric>
#include <utility>
#include <vector>

#include "protocol/path.hh"
#include "store/history/format/clock.hh"
#include "store/history/format/commit_message.hh"
#include "store/history/format/message_builder.hh"
#include "store/history/format/subject.hh"
#include "store/history/shadow/snapshot_builder.hh"

namespace vxs::store {
namespace {

/// Approximate size of a directory that is stored as a delta.
constexpr std::uint64_t kBytesPerDirectory = 112;
/// Limits the memory for the values of an open squashed commit.
constexpr std::size_t kMaxSquashedValueBytes = 1U << 20U;

/// Estimates the bytes that flushing `tree` would write.
std::uint64_t unflushed_bytes(const ShadowTree& tree) noexcept {
  return tree.pending_value_bytes() + kBytesPerDirectory * tree.changed_directories();
}

}  // namespace

WorkingTree::WorkingTree(Dependencies deps, const HistoryOptions& options)
    : deps_(std::move(deps)),
      cache_bytes_(options.cache_bytes),
      records_watches_(options.record_watches),
      formatter_(deps_.objects, deps_.redaction),
      shadow_(deps_.objects),
      vm_names_(shadow_, options.exempt_domains),
      watch_log_(deps_.files, shadow_, deps_.branches) {
  shadow_.set_redaction(&deps_.redaction);
}

Result<void> WorkingTree::load() {
  if (is_current_) return {};
  assert(squash_.empty());
  vm_names_.clear();
  if (const ObjectId& tree = deps_.branches.head().tree; tree.is_null()) {
    shadow_.start_empty();
  } else {
    VXS_TRY(shadow_.open(tree));
  }
  VXS_TRY(deps_.on_load());
  if (records_watches_ && !watch_log_.is_open()) VXS_TRY(watch_log_.open());
  is_current_ = true;
  return {};
}

void WorkingTree::unload() noexcept {
  assert(squash_.empty());
  is_current_ = false;
}

Result<bool> WorkingTree::contains(std::string_view path) {
  if (path == "/" || protocol::is_special(path)) return true;
  const auto found = VXS_TRY(shadow_.locate(path));
  return found.entry.has_value();
}

MessageParts WorkingTree::describe(Seq seq, std::int64_t time_us, const Origin& origin) const {
  MessageParts parts;
  parts.seq = seq;
  parts.time_us = time_us;
  parts.origin = origin;
  parts.boot_id = deps_.branches.boot_id();
  parts.lookup_vm_name = &lookup_vm_name_;
  parts.redaction = &deps_.redaction;
  return parts;
}

std::string WorkingTree::format_author(const MessageParts& parts) {
  if (parts.by_daemon) return format_daemon_identity(deps_.branches.host());
  const DomId domid = parts.origin.domid;
  const bool is_vm = domid != 0 && parts.origin.command.empty();
  return format_identity(
      is_vm ? vm_label(vm_names_.lookup_trusted(domid), domid) : format_actor(parts), domid,
      deps_.branches.host());
}

void WorkingTree::set_changes(MessageParts& parts, std::span<const FormattedChange> changes) const {
  parts.changes = changes;
  parts.is_unconfirmed = has_unconfirmed_backend(parts, deps_.store_has_value);
}

Result<WorkingTree::Draft> WorkingTree::begin() {
  VXS_TRY(close_squash());
  VXS_TRY(load());
  return Draft(*this);
}

Result<void> WorkingTree::add_to_squash(Edit edit, const Payer& payer, unsigned max_records) {
  assert(is_current_ && !deps_.branches.head().commit.is_null());
  const PackMeter meter(deps_.objects);
  const std::uint64_t unflushed_before = unflushed_bytes(shadow_);
  vm_names_.begin_record(edit.changes);
  const auto formatted =
      VXS_TRY(formatter_.apply_all(shadow_, edit.changes, edit.parts.seq, edit.best_effort));
  // The record's share of the commit is an estimate, because most of it is written at the close.
  const std::uint64_t weight =
      kBytesPerDirectory + meter.bytes() + unflushed_bytes(shadow_) - unflushed_before;
  squash_bytes_ += meter.bytes();
  set_changes(edit.parts, formatted);
  squash_.add(edit.parts, format_author(edit.parts), payer, weight);
  vm_names_.end_record();

  const bool is_full = squash_.count() >= max_records || squash_.is_full() ||
                       shadow_.pending_value_bytes() > kMaxSquashedValueBytes;
  return is_full ? close_squash() : Result<void>{};
}

Result<void> WorkingTree::close_squash() {
  if (squash_.empty()) return {};
  Draft draft(*this);
  const auto root = draft.flush_with_watches();
  if (!root) return make_fatal(root.error());
  const Draft::Commit commit{.tree = *root,
                             .seq = squash_.seq(),
                             .time_us = squash_.time_us(),
                             .author = squash_.author(),
                             .message = squash_.message(),
                             .first_seq = squash_.parts().seq};
  if (squash_.count() > 1) squashed_records_ += squash_.count();
  const std::vector payers(squash_.payers().begin(), squash_.payers().end());
  const std::vector weights(squash_.weights().begin(), squash_.weights().end());
  squash_.clear();

  draft.append(commit);
  auto result = draft.append_splits(commit.seq, commit.time_us);
  charge(std::exchange(squash_bytes_, 0) + draft.bytes(), payers, weights);
  return result;
}

void WorkingTree::charge(std::uint64_t bytes, std::span<const Payer> payers,
                         std::span<const std::uint64_t> weights) {
  assert(payers.size() == weights.size());
  std::vector<DomId> domains;
  domains.reserve(payers.size());
  for (const Payer& payer : payers) domains.push_back(payer.domid);
  deps_.squash_policy.charge(domains, bytes);
  const double total_weight = std::accumulate(weights.begin(), weights.end(), 0.0);
  for (std::size_t i = 0; i < payers.size(); ++i) {
    deps_.quota.charge(payers[i],
                       static_cast<double>(bytes) * static_cast<double>(weights[i]) / total_weight);
  }
}

Result<void> WorkingTree::set_time(std::int64_t time_us) {
  // Readers detect a step of the clock only between commits.
  if (is_set_back(time_us_, time_us) || is_set_back(time_us, time_us_)) VXS_TRY(close_squash());
  time_us_ = time_us;
  return {};
}

void WorkingTree::abandon_record(const Error& error) {
  is_current_ = false;
  if (!squash_.empty()) fatal_error_ = error;
}

tl::unexpected<Error> WorkingTree::make_fatal(const Error& error) {
  fatal_error_ = error;
  return tl::unexpected(error);
}

void WorkingTree::trim_cache() {
  if (is_current_ && squash_.empty()) shadow_.trim(cache_bytes_);
}

ShadowTree& WorkingTree::Draft::modify() noexcept {
  assert(owner_.squash_.empty());
  owner_.is_current_ = false;
  return owner_.shadow_;
}

ShadowTree& WorkingTree::Draft::edit_nodes() {
  owner_.vm_names_.clear();
  return modify();
}

Result<void> WorkingTree::Draft::write_file(std::string_view git_path, std::string_view text) {
  return modify().write_file(git_path, text);
}

Result<void> WorkingTree::Draft::clear() {
  ShadowTree& shadow = edit_nodes();
  return owner_.watch_log_.keep_across([&] {
    shadow.start_empty();
    return Result<void>{};
  });
}

Result<void> WorkingTree::Draft::import_tree(const Tree& tree, Seq seq,
                                             std::span<const DomainSnapshot> domains) {
  ShadowTree& shadow = edit_nodes();
  std::vector<std::string> domain_files;
  for (const DomainSnapshot& domain : domains) {
    const auto previous = VXS_TRY(shadow.read_file(domain_file_path(domain.domid)));
    domain_files.push_back(snapshot_domain_file(previous, domain));
  }
  const HistoryQuota& quota = owner_.deps_.quota;
  const auto should_omit_values = [&quota](DomId domid) { return quota.is_over_quota(domid); };
  const ObjectId nodes = VXS_TRY(build_snapshot(tree, seq, shadow, owner_.deps_.objects,
                                                owner_.cache_bytes_, should_omit_values));
  VXS_TRY(owner_.watch_log_.keep_across([&] { return shadow.open(nodes); }));
  for (std::size_t i = 0; i < domains.size(); ++i) {
    VXS_TRY(shadow.write_file(domain_file_path(domains[i].domid), domain_files[i]));
  }
  return {};
}

Result<ObjectId> WorkingTree::Draft::flush() {
  auto root = owner_.shadow_.flush();
  owner_.is_current_ = root && *root == owner_.deps_.branches.head().tree;
  return root;
}

Result<ObjectId> WorkingTree::Draft::flush_with_watches() {
  owner_.is_current_ = false;
  const PackMeter watches(owner_.deps_.objects);
  VXS_TRY(owner_.watch_log_.write());
  meter_.exclude(watches);
  return flush();
}

void WorkingTree::Draft::append(const Commit& commit) {
  assert(owner_.squash_.empty() && owner_.shadow_.changed_directories() == 0);
  Branches& branches = owner_.deps_.branches;
  const std::array parents{branches.head().commit, commit.merged};
  const std::size_t parent_count = parents[0].is_null() ? 0 : parents[1].is_null() ? 1 : 2;
  const ObjectId id = branches.write_commit(
      commit.tree, std::span(parents).first(parent_count),
      commit.author.empty() ? format_daemon_identity(branches.host()) : commit.author,
      commit.time_us, commit.message);
  branches.advance(id, commit.tree, commit.seq, commit.time_us, commit.first_seq);
  owner_.is_current_ = true;
}

void WorkingTree::Draft::append_by_daemon(const ObjectId& tree, Seq seq, std::int64_t time_us,
                                          std::string message) {
  append({.tree = tree, .seq = seq, .time_us = time_us, .message = std::move(message)});
  owner_.deps_.branches.set_last_seq(seq);
  owner_.time_us_ = time_us;
}

Result<void> WorkingTree::Draft::append_record(Edit edit,
                                               const std::optional<CommitWindow::Match>& base) {
  MessageParts& parts = edit.parts;
  owner_.vm_names_.begin_record(edit.changes);
  ObjectId transaction;
  if (base && base->commit != owner_.deps_.branches.head().commit) {
    parts.kind = MessageKind::kBranch;
    transaction = VXS_TRY(write_transaction(*base, edit));
    parts.kind = MessageKind::kMerge;
  }
  const auto formatted =
      VXS_TRY(owner_.formatter_.apply_all(modify(), edit.changes, parts.seq, edit.best_effort));
  const ObjectId root = VXS_TRY(flush_with_watches());
  owner_.set_changes(parts, formatted);
  std::string message = make_message(parts);
  append({.tree = root,
          .seq = parts.seq,
          .time_us = parts.time_us,
          .author = owner_.format_author(parts),
          .message = std::move(message),
          .merged = transaction});
  owner_.vm_names_.end_record();
  return append_splits(parts.seq, parts.time_us);
}

Result<void> WorkingTree::Draft::append_splits(Seq seq, std::int64_t time_us) {
  for (const std::string& path : owner_.shadow_.take_pending_splits()) {
    const bool is_split = VXS_TRY(owner_.shadow_.split(path));
    if (!is_split) continue;
    const ObjectId root = VXS_TRY(flush());
    append({.tree = root,
            .seq = seq,
            .time_us = time_us,
            .message = make_split_message(path, seq, time_us, owner_.deps_.branches.boot_id())});
  }
  return {};
}

Result<ObjectId> WorkingTree::Draft::write_transaction(const CommitWindow::Match& base, Edit edit) {
  MessageParts& parts = edit.parts;
  ShadowTree tree(owner_.deps_.objects, &owner_.shadow_);
  VXS_TRY(tree.open(base.tree));
  const auto formatted =
      VXS_TRY(owner_.formatter_.apply_all(tree, edit.changes, parts.seq, /*best_effort=*/true));
  const ObjectId root = VXS_TRY(tree.flush());
  owner_.set_changes(parts, formatted);
  // Record which base was used if the transaction's real base is outside the commit window or was
  // squashed with later records.
  if (base.seq > parts.base_seq || base.predates_seq) parts.base_used = base.seq;
  const std::string message = make_message(parts);
  return owner_.deps_.branches.write_commit(root, {&base.commit, 1}, owner_.format_author(parts),
                                            parts.time_us, message);
}

void WorkingTree::Draft::charge(const Payer& payer) {
  constexpr std::uint64_t kWeight = 1;
  owner_.charge(bytes(), {&payer, 1}, {&kWeight, 1});
}

}  // namespace vxs::store
