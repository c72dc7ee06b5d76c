#include "tools/vxs/diagnosis/instance_reader.hh"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <map>
#include <ranges>
#include <set>
#include <string>
#include <utility>

#include "protocol/escape.hh"
#include "store/base/numbers.hh"
#include "store/base/text.hh"
#include "store/history/format/clock.hh"
#include "store/history/format/domain_file.hh"
#include "store/history/format/history_source.hh"
#include "store/history/format/meta_file.hh"
#include "store/history/reader/boundary.hh"
#include "store/history/reader/commit_chain.hh"
#include "store/history/reader/commit_records.hh"
#include "store/history/reader/requests.hh"
#include "store/history/reader/revision_lookup.hh"
#include "store/history/reader/tree_diff.hh"
#include "store/history/reader/vm.hh"
#include "store/xen/paths.hh"
#include "tools/vxs/commits/entry.hh"
#include "tools/vxs/conversion/conversion.hh"
#include "tools/vxs/diagnosis/model/node_role.hh"

namespace vxs::tools {
namespace {

namespace reader = store::reader;
using diagnosis::NodeChange;
using diagnosis::NodeRole;
using diagnosis::Record;
using diagnosis::Stamp;
using reader::HistoryCommit;
using store::ChangeKind;
using store::ObjectId;

constexpr std::size_t kMaxValueBytes = 512;
constexpr std::size_t kMaxBackends = 512;
constexpr std::size_t kMaxServingDomains = 16;
constexpr int kEventsPerChange = 16;
constexpr int kMaxComparisonsForGuests = 16;
/// Limits on the changes that are taken from one comparison of trees.
constexpr std::size_t kMaxChanges = 16'384, kMaxChangesByGuest = 64;

/// Decodes a value as it appears in a commit message. Keeps the ellipsis of a truncated value.
std::string decode_message_value(std::string_view text) {
  if (!consume_prefix(text, "\"")) return std::string(text);
  const std::string_view ellipsis = text.ends_with(store::kEllipsis) ? store::kEllipsis : "";
  text = text.substr(0, text.rfind('"'));
  return protocol::unescape(text).value_or(std::string(text)).append(ellipsis);
}

std::string shortened(std::string value) {
  if (value.size() > kMaxValueBytes) value.erase(kMaxValueBytes).append(store::kEllipsis);
  return value;
}

/// Returns the earliest date of the records from `first` to `head`, apart from an unset clock's.
Result<std::int64_t> earliest_date_since(const reader::Repository& repository,
                                         const store::ObjectId& head, const Stamp& first) {
  std::int64_t earliest_us = first.time_us;
  const auto visit = [&](const store::IndexPart& part, std::size_t, const reader::CommitIdLookup&) {
    for (const auto [seq, time_us] : part.stamps()) {
      if (seq > first.seq && time_us >= store::kEarliestSetClockUs)
        earliest_us = std::min(earliest_us, time_us);
    }
    return part.oldest_seq() > first.seq;
  };
  VXS_TRY(reader::walk_index_parts(repository, head, visit));
  return earliest_us;
}

/// Establishes the order that the model requires, even if the sequence numbers are forged.
void enforce_seq_order(std::vector<Record>& records) {
  Seq limit = ~Seq{0} - 1;  // The maximum stands for a cutoff after all records.
  for (Record& record : records | std::views::reverse) {
    limit = std::min(limit, record.stamp.seq);
    record.stamp.seq = limit;
  }
}

class InstanceReader {
 public:
  InstanceReader(const reader::Repository& repository, const InstanceLocation& location)
      : repository_(repository),
        location_(location),
        domid_(location.domid),
        domain_path_(xen::domain_path(domid_)),
        age_(location.first_commit.age) {
    history_.domid = domid_;
  }

  Result<RecordedInstance> run(std::int64_t now_us) {
    history_.until_us = now_us;
    const ObjectId newest = VXS_TRY(repository_.main_head());
    newest_tree_ = VXS_TRY(tree_of(newest));
    follow_domain(domid_);
    follow_domain(0);
    enqueue(location_.shared->snapshots, false);
    if (location_.end_commit) queue_.emplace(location_.end_commit->age, location_.end_commit->id);
    while (!queue_.empty() && !is_finished_) {
      const auto next = queue_.extract(queue_.begin());
      age_ = next.key();
      VXS_TRY(read_commit(next.mapped()));
    }
    if (!history_.records.empty()) {
      const Stamp& last = history_.records.back().stamp;
      if (!is_finished_ && !location_.end_commit && store::is_set_back(last.time_us, now_us)) {
        // The clock was ahead. Count the time since its correction, or a wait would never end.
        const std::int64_t corrected_us = VXS_TRY(earliest_date_since(repository_, newest, last));
        history_.until_us += last.time_us - corrected_us;
      }
      history_.until_us = std::max(history_.until_us, last.time_us);
    }
    enforce_seq_order(history_.records);
    instance_.history = std::move(history_);
    return std::move(instance_);
  }

 private:
  // Selection of commits.

  /// Returns the instance's commits in `list` that are not older than the current one.
  [[nodiscard]] std::span<const CommitRef> remaining(const CommitList& list) const {
    const std::uint64_t newest = location_.end_commit ? location_.end_commit->age : 0;
    const auto begin = std::ranges::lower_bound(list, newest, {}, &CommitRef::age);
    return {begin, std::ranges::upper_bound(begin, list.end(), age_, {}, &CommitRef::age)};
  }

  void enqueue(const CommitList& list, bool leaves_gap) {
    const auto commits = remaining(list);
    for (std::size_t i = 0; i < commits.size(); ++i) {
      if (i == kCommitsPerEnd && commits.size() > 2 * kCommitsPerEnd) {
        i = commits.size() - kCommitsPerEnd;
        if (leaves_gap) gaps_.emplace_back(commits[i].age, commits[kCommitsPerEnd - 1].age);
      }
      queue_.emplace(commits[i].age, commits[i].id);
    }
  }

  /// Other guests can cause events in a driver domain. If there are too many, this also selects
  /// those that directly follow the last changes to the instance's nodes in that domain.
  void enqueue_events(DomId domid, const CommitList& list) {
    enqueue(list, false);
    const auto events = remaining(list);
    if (domid == 0 || events.size() <= 2 * kCommitsPerEnd) return;
    instance_.partly_read_domains.push_back(domid);
    const auto changes = location_.commits.find(domid);
    if (changes == location_.commits.end()) return;
    const std::size_t limit = queue_.size() + kCommitsPerEnd;
    for (const CommitRef& change : remaining(changes->second)) {
      auto event = std::ranges::upper_bound(events, change.age, {}, &CommitRef::age);
      for (int i = 0; i < kEventsPerChange && event != events.begin() && queue_.size() < limit;
           ++i) {
        --event;
        queue_.emplace(event->age, event->id);
      }
    }
  }

  /// Starts to read the nodes and events of a domain that serves the instance, or its own.
  void follow_domain(DomId domid) {
    if (domains_.size() == kMaxServingDomains || !domains_.insert(domid).second) return;
    const auto& shared = location_.shared->by_domain;
    if (const auto found = location_.commits.find(domid); found != location_.commits.end())
      enqueue(found->second, true);
    if (const auto found = shared.find(domid); found != shared.end())
      enqueue_events(domid, found->second);
    if (!instance_.commits.empty()) queue_.erase(age_);  // It is being read.
    identify(domid);
  }

  void identify(DomId domid) {
    if (domid == 0 || domid == domid_) return;
    history_.domain_labels[domid] = reader::vm_label(reader::vm_name_in(tree(), domid), domid);
    anchor(domid);
  }

  /// Identifies the domain that has `domid` in the current commit, if there is one.
  void anchor(DomId domid) {
    const Seq created = reader::creation_seq(tree(), domid).value_or(0);
    if (created == 0) return;
    const bool exists_now =
        reader::creation_seq({repository_, newest_tree_}, domid).value_or(0) == created;
    history_.anchors[domid] = {instance_.commits.back().seq, exists_now};
  }

  /// An excerpt may lack the toolstack's links to the backends.
  void follow_unlinked_domains() {
    for (const auto& [host, commits] : location_.commits) follow_domain(host);
  }

  /// Whether commits around the current one were dropped because there were too many.
  [[nodiscard]] bool is_in_gap() const {
    return std::ranges::any_of(
        gaps_, [&](const auto& gap) { return age_ > gap.first && age_ < gap.second; });
  }

  /// The tree of the current commit.
  [[nodiscard]] reader::TreeView tree() const {
    return {repository_, instance_.commits.back().tree};
  }

  Result<ObjectId> tree_of(const ObjectId& commit) const {
    if (commit.is_null()) return ObjectId{};
    return reader::read_commit_head(repository_, commit).map([](const auto& head) {
      return head.tree;
    });
  }

  // Commits.

  Result<void> read_commit(const ObjectId& id) {
    const auto commit = VXS_TRY(reader::read_commit(repository_, id));
    const InstanceCommit current{commit.message.newest_seq(), commit.time_us, id, commit.tree,
                                 commit.parents.empty() ? ObjectId{} : commit.parents.front()};
    if (instance_.commits.empty()) note_source(commit);
    VXS_TRY(close_gap(current));
    instance_.commits.push_back(current);
    if (!history_.anchors.contains(domid_) && current.seq >= location_.first_seq &&
        current.seq < location_.end_seq)
      anchor(domid_);
    if (history_.is_partial && instance_.commits.size() == 1) follow_unlinked_domains();
    const store::CommitMessage& message = commit.message;
    const bool is_aggregate = message.range && message.range->is_aggregate;
    if (is_aggregate || (message.requests.empty() && commit.domain_event().empty()))
      return read_snapshot(commit);
    const std::vector<HistoryCommit> records = reader::expand_records(commit);
    for (const HistoryCommit& record : records | std::views::reverse) {
      if (record.seq() >= location_.end_seq) return finish(make_stamp(record));
      if (record.seq() >= location_.first_seq) VXS_TRY(read_record(record));
    }
    return {};
  }

  void note_source(const HistoryCommit& first) {
    source_ = first.source();
    const store::HistorySource& source = source_;
    history_.has_times = source.has_times();
    history_.has_shutdown_events = !source.is_ingested();
    const bool is_created = std::ranges::any_of(first.message.requests, [&](const auto& request) {
      return request.path == domain_path_ + "/name" ||
             (request.path == domain_path_ && !request.implicit);
    });
    history_.is_filtered = source.has(store::Caveat::kFiltered);
    history_.is_partial = history_.is_filtered || (source.is_excerpt() && !is_created) ||
                          !location_.unlinked_backends.empty();
    history_.scope = describe_scope(first);
  }

  /// Ends the instance because the next one has started.
  Result<void> finish(Stamp stamp) {
    is_finished_ = true;
    history_.until_us = stamp.time_us;
    if (instance_.commits.size() > 1) instance_.commits.pop_back();
    stamp.actor = {.domid = 0, .name = "", .is_daemon = true};
    if (!history_.records.empty())
      history_.records.push_back(
          {.stamp = std::move(stamp), .changes = {{ChangeKind::kRemove, domain_path_}}});
    return {};
  }

  /// After a run of dropped commits, adds their net result.
  Result<void> close_gap(const InstanceCommit& next) {
    const auto is_passed = [&](const auto& gap) { return age_ <= gap.first; };
    if (!gap_start_ &&
        std::ranges::any_of(gaps_, [&](const auto& gap) { return age_ < gap.second; }))
      gap_start_ = instance_.commits.back();
    if (!gap_start_ || is_in_gap()) return {};
    std::erase_if(gaps_, is_passed);
    const InstanceCommit start = *std::exchange(gap_start_, std::nullopt);
    const ObjectId after = VXS_TRY(tree_of(next.parent));
    const Seq seq = std::max(next.seq - 1, instance_.commits.back().seq);
    Record record{.stamp = {next.time_us, seq, {}, true}, .gap_since_us = start.time_us};
    VXS_TRY(compare_trees(record, start.tree, after));
    history_.records.push_back(std::move(record));
    return {};
  }

  Result<bool> is_ended_by_reboot(const HistoryCommit& commit) const {
    if (!commit.message.reason.ends_with(store::kRestoreReason) || commit.parents.empty())
      return reader::ends_all_domains(repository_, commit);
    // The nodes of a running domain are restored, but the domain is not.
    const auto parent = VXS_TRY(reader::read_commit(repository_, commit.parents.front()));
    return domid_ != 0 && parent.message.boot_id != commit.message.boot_id &&
           !reader::domain_file(repository_, parent.tree, domid_).empty();
  }

  /// Reads a commit that does not list its changes: a snapshot, gap, reset, boundary or aggregate.
  Result<void> read_snapshot(const HistoryCommit& commit) {
    const Stamp stamp{commit.time_us, commit.message.newest_seq(), {}, true};
    const bool is_first = history_.records.empty();
    if (!is_first && VXS_TRY(is_ended_by_reboot(commit))) {
      const auto gap = VXS_TRY(reader::find_gap_before(repository_, commit));
      history_.records.push_back({.stamp = stamp,
                                  .gap_since_us = gap ? gap->start_us : std::nullopt,
                                  .is_host_reboot = true});
      history_.records.back().stamp.is_inferred = false;
      is_finished_ = true;
      return {};
    }
    if (stamp.seq >= location_.end_seq) return finish(stamp);
    if (is_in_gap()) return {};
    for (const std::string& backend : location_.unlinked_backends) {
      follow_domain(diagnosis::classify_node(backend).host_domid);
      if (backends_.size() < kMaxBackends) backends_.insert(backend);
    }
    Record record{.stamp = stamp};
    const InstanceCommit& current = instance_.commits.back();
    ObjectId before;
    if (!is_first && !current.parent.is_null()) {
      const auto parent = VXS_TRY(reader::read_commit_head(repository_, current.parent));
      before = parent.tree;
      if (commit.message.gap) record.gap_since_us = parent.time_us;
    }
    // An instance that starts in a gap may also have failed in it.
    if (is_first && commit.is_boundary()) {
      history_.has_expired_start = true;
      history_.scope = fmt::format(
          "the state at #{} and later changes, but no earlier request, refusal or crash",
          stamp.seq);
    } else if (is_first && commit.message.gap) {
      record.gap_since_us = commit.time_us;
    }
    record.has_expired = commit.is_boundary();
    record.is_lossy = commit.message.gap && commit.source().is_ingested();
    if (record.is_lossy) follow_unlinked_domains();
    VXS_TRY(compare_trees(record, before, current.tree));
    add(std::move(record));
    infer_events(stamp, before);
    return {};
  }

  /// Derives the domain events that a snapshot replaces.
  void infer_events(const Stamp& stamp, const ObjectId& before) {
    for (const DomId domid : domains_) {
      if (domid == 0 || history_.records.empty()) continue;
      const auto add_event = [&](store::Op op, std::string_view detail = {}) {
        history_.records.push_back(
            {.stamp = stamp, .domain_event = store::format_domain_event(op, detail)});
        history_.records.back().stamp.actor.domid = domid;
      };
      const std::string file = reader::domain_file(repository_, tree().root(), domid);
      const std::string old_file = reader::domain_file(repository_, before, domid);
      if (domid == domid_ && !file.empty()) {
        history_.incarnation =
            parse_integer<Incarnation>(store::domain_file_value(file, "incarnation")).value_or(0);
        add_event(store::Op::kIntroduced);
      }
      const std::string_view shutdown = store::domain_file_value(file, "shutdown");
      if (!shutdown.empty())
        add_event(store::Op::kShutdown, shutdown.substr(shutdown.find(' ') + 1));
      if (shutdown.empty() && !file.empty() &&
          !store::domain_file_value(old_file, "shutdown").empty())
        add_event(store::Op::kResumed);
      const bool is_missing = domid != domid_ && !history_.is_partial &&
                              !tree().find(xen::domain_path(domid)).value_or(std::nullopt);
      if (is_missing || (file.empty() && !old_file.empty())) add_event(store::Op::kReleased);
    }
  }

  // Records.

  Stamp make_stamp(const HistoryCommit& commit) {
    Stamp stamp{commit.time_us, commit.message.newest_seq(), {}};
    const auto domid = commit.message.domid();
    const reader::CommitConnection connection = reader::connection_of(commit);
    if (!domid) {
      stamp.actor = {.domid = 0, .name = "vxenstored", .is_daemon = true};
    } else if (connection.command.empty()) {
      stamp.actor = {*domid, label_of(*domid)};
    } else {
      const auto [entry, is_new] = started_by_.try_emplace(
          connection.first_seq == 0 ? stamp.seq : connection.first_seq, commit.started_by());
      if (is_new && connection.first_seq != 0) {
        if (const auto first = reader::read_record(repository_, connection.first_seq))
          entry->second = first->started_by();
      }
      stamp.actor = {.domid = *domid,
                     .name = format_process(connection, entry->second),
                     .started_by = entry->second};
    }
    return stamp;
  }

  [[nodiscard]] std::string label_of(DomId domid) const {
    if (domid == 0) return "dom0 kernel";
    if (domid == domid_) return reader::vm_label(store::format_vm_name(name_), domid);
    const auto found = history_.domain_labels.find(domid);
    return found == history_.domain_labels.end() ? reader::vm_label("", domid) : found->second;
  }

  Result<void> read_record(const HistoryCommit& commit) {
    Record record{.stamp = make_stamp(commit), .domain_event = std::string(commit.domain_event())};
    const DomId author = record.stamp.actor.domid;
    if (!record.domain_event.empty()) {
      if (author == 0 || !domains_.contains(author)) return {};
      if (author == domid_ && commit.event() == store::Op::kIntroduced)
        history_.incarnation = commit.message.incarnation.value_or(0);
      if (commit.event() == store::Op::kReleased) record.stamp.actor.name = "Xen";
      history_.records.push_back(std::move(record));
      return {};
    }
    if (is_in_gap()) return {};
    const bool is_complete =
        std::ranges::all_of(commit.message.requests, &store::RequestTrailer::is_listed);
    // Drivers need no large transactions, so a guest gets only a few of these costly comparisons.
    if (!is_complete && !commit.enclosing_range &&
        (author == 0 || ++comparisons_for_guests_ <= kMaxComparisonsForGuests)) {
      const ObjectId before = VXS_TRY(tree_of(instance_.commits.back().parent));
      VXS_TRY(compare_trees(record, before, tree().root()));
    } else {
      for (const store::RequestTrailer& request : commit.message.requests)
        read_request(record, request);
      // A record in a squashed commit has no tree that would show the changes that are not listed.
      const auto is_device = [](const NodeChange& change) {
        return !diagnosis::classify_node(change.path).device_id.empty();
      };
      if (!is_complete && author == 0 && std::ranges::any_of(record.changes, is_device))
        record.gap_since_us = record.stamp.time_us;
    }
    add(std::move(record));
    return {};
  }

  void read_request(Record& record, const store::RequestTrailer& request) {
    if (!request.is_listed() || !is_wanted(request.path, request.kind(), record)) return;
    NodeChange change{request.kind(), std::string(request.path)};
    if (change.kind == ChangeKind::kSetPerms) {
      change.permissions =
          store::parse_permissions(request.new_value()).value_or(change.permissions);
    } else if (change.kind != ChangeKind::kRemove) {
      change.value = full_value(change.path, decode_message_value(request.new_value()));
    }
    add_change(record, std::move(change));
  }

  /// Replaces a truncated value by the one in the tree, unless that has changed since.
  [[nodiscard]] std::string full_value(const std::string& path, std::string value) const {
    if (!value.ends_with(store::kEllipsis)) return value;
    const auto node = tree().find(path).value_or(std::nullopt);
    std::string full = node ? tree().value(*node).value_or("") : "";
    return full.starts_with(value.substr(0, value.size() - store::kEllipsis.size()))
               ? shortened(std::move(full))
               : value;
  }

  [[nodiscard]] bool is_wanted(std::string_view path, ChangeKind kind, const Record& record) const {
    const NodeRole role = diagnosis::classify_node(path);
    if (role.kind == NodeRole::Kind::kNone || !domains_.contains(role.host_domid)) return false;
    if (role.kind == NodeRole::Kind::kGuestAgent)
      return role.domid == domid_ && record.stamp.actor.domid == domid_ && record.changes.empty();
    if (kind != ChangeKind::kRemove)
      return role.domid == domid_ && role.kind != NodeRole::Kind::kAncestor;
    // The first record may remove the nodes of an earlier instance.
    if (history_.records.empty()) return false;
    return !role.domid || role.domid == domid_ ||
           (role.kind == NodeRole::Kind::kDomain && role.key.empty());
  }

  /// Adds a change, and follows the toolstack's links to other domains.
  void add_change(Record& record, NodeChange change) {
    const NodeRole role = diagnosis::classify_node(change.path);
    const bool is_by_toolstack = record.stamp.actor.domid != domid_ || domid_ == 0;
    // Without the whole link, the other end of the device is unknown.
    if (source_.may_have_cut(change.value) && role.kind == NodeRole::Kind::kFrontend &&
        role.key == "backend" && is_by_toolstack && !std::exchange(history_.is_filtered, true)) {
      history_.is_partial = true;
      history_.scope += "; the path of a backend is cut";
    }
    if (role.kind == NodeRole::Kind::kFrontend && role.key == "backend" && is_by_toolstack) {
      const NodeRole backend = diagnosis::classify_node(change.value);
      if (backend.kind == NodeRole::Kind::kBackend && backend.domid == domid_ &&
          backends_.size() < kMaxBackends) {
        // Another driver domain may have the domid by now.
        if (domains_.contains(backend.host_domid)) identify(backend.host_domid);
        follow_domain(backend.host_domid);
        backends_.insert(change.value);
      }
    } else if (role.kind == NodeRole::Kind::kDomain && !change.value.empty()) {
      if (role.key == "name") name_ = change.value;
      if (role.key == "vm") record.identity = read_identity();
      if (role.key == "image/device-model-domid" && is_by_toolstack) {
        device_model_domid_ = parse_integer<DomId>(change.value).value_or(0);
        follow_domain(device_model_domid_);
      }
    }
    record.changes.push_back(std::move(change));
  }

  [[nodiscard]] diagnosis::Identity read_identity() const {
    using Migration = reader::VmIdentity::Migration;
    reader::VmIdentity identity = reader::vm_identity_in(tree(), domid_);
    const auto side = identity.migration == Migration::kIncoming ? diagnosis::Migration::kIncoming
                                                                 : diagnosis::Migration::kOutgoing;
    return {std::move(identity.uuid),
            identity.migration == Migration::kNone ? diagnosis::Migration::kNone : side};
  }

  void add(Record record) {
    const bool is_by_guest = record.stamp.actor.domid == domid_ && domid_ != 0;
    // A domain outlives its nodes until it is released.
    const bool exists_at_boundary =
        record.has_expired && history_.records.empty() &&
        !reader::domain_file(repository_, tree().root(), domid_).empty();
    if (exists_at_boundary && domid_ != 0 && !tree().find(domain_path_).value_or(std::nullopt))
      record.changes.push_back({ChangeKind::kRemove, domain_path_});
    if (!record.changes.empty() || record.gap_since_us || is_by_guest || exists_at_boundary)
      history_.records.push_back(std::move(record));
  }

  // Trees.

  /// Adds the differences between two trees to `record`.
  Result<void> compare_trees(Record& record, const ObjectId& before, const ObjectId& after) {
    const reader::TreeView from(repository_, before), to(repository_, after);
    const bool is_by_guest = record.stamp.actor.domid != 0;
    std::size_t compared = 0;
    const auto compare = [&](const std::string& path) {
      return reader::diff_trees(
          from, to, path,
          [&](const reader::NodeChange& node) {
            add_difference(record, node);
            return ++compared < (is_by_guest ? kMaxChangesByGuest : kMaxChanges);
          },
          [&](std::string_view child) {
            const NodeRole role = diagnosis::classify_node(child);
            return role.kind != NodeRole::Kind::kNone && role.domid == domid_;
          });
    };
    VXS_TRY(compare(xen::libxl_path(domid_, "type")));
    VXS_TRY(compare(domain_path_));
    for (const std::string& backend : backends_) {
      VXS_TRY(compare(backend));
      VXS_TRY(compare(xen::error_path(backend) + "/error"));
    }
    return compare(xen::device_model_path(device_model_domid_, domid_));
  }

  void add_difference(Record& record, const reader::NodeChange& node) {
    const auto add_if_wanted = [&](NodeChange change) {
      if (is_wanted(change.path, change.kind, record)) add_change(record, std::move(change));
    };
    if (node.removed && !node.parent_removed) add_if_wanted({ChangeKind::kRemove, node.path});
    if (!node.new_value) return;
    if (node.created || node.value_changed())
      add_if_wanted({node.created ? ChangeKind::kCreate : ChangeKind::kWrite, node.path,
                     shortened(*node.new_value)});
    if (node.created || node.perms_changed())
      add_if_wanted({ChangeKind::kSetPerms, node.path, "", node.new_perms});
  }

  const reader::Repository& repository_;
  const InstanceLocation& location_;
  DomId domid_;
  std::string domain_path_;
  store::HistorySource source_;
  ObjectId newest_tree_;  ///< Of the whole history.
  RecordedInstance instance_;
  diagnosis::InstanceHistory history_;

  std::map<std::uint64_t, ObjectId, std::greater<>> queue_;  ///< By age, oldest first.
  std::uint64_t age_;                                        ///< Of the current commit.
  /// The ages of the commits on either side of each run of dropped commits: newer, older.
  std::vector<std::pair<std::uint64_t, std::uint64_t>> gaps_;
  std::optional<InstanceCommit> gap_start_;  ///< The last commit before the current such run.
  bool is_finished_ = false;

  std::set<DomId> domains_;
  std::set<std::string> backends_;  ///< The backend directories that the toolstack linked to.
  DomId device_model_domid_ = 0;
  int comparisons_for_guests_ = 0;
  std::string name_;
  std::map<Seq, std::string> started_by_;  ///< By the first record of each connection.
};

}  // namespace

std::string describe_scope(const reader::HistoryCommit& commit) {
  const store::HistorySource source = commit.source();
  if (!source.is_ingested()) return "";
  // The conversion's note states the limits.
  if (commit.message.reason == kPresentTreeReason)
    return fmt::format("{}the daemon's present tree", source.is_partial ? "part of " : "");
  std::vector<std::string> clauses = source.describe_caveats();
  if (!source.has_permissions) clauses.emplace_back("it has no permissions");
  if (!source.has(store::Caveat::kFiltered))
    clauses.emplace_back("removed lines cannot always be detected");
  return fmt::format("{}{}; {}", source.is_partial ? "part of " : "",
                     source.has_times() ? "a log, up to its last line"
                                        : "a dump, which shows no crashes or past events",
                     fmt::join(clauses, "; "));
}

Result<RecordedInstance> read_instance(const reader::Repository& repository,
                                       const InstanceLocation& location, std::int64_t now_us) {
  return InstanceReader(repository, location).run(now_us);
}

}  // namespace vxs::tools
