#include "store/history/reader/races.hh"

#include <algorithm>
#include <deque>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <vector>

#include "protocol/escape.hh"
#include "protocol/path.hh"
#include "store/base/numbers.hh"
#include "store/base/time_text.hh"
#include "store/history/format/refusal.hh"
#include "store/history/reader/commit_records.hh"
#include "store/history/reader/refusals.hh"
#include "store/xen/nodes.hh"
#include "store/xen/place.hh"

namespace vxs::store::reader {

struct RacingClient {
  std::optional<DomId> domid;  // Absent for the daemon.
  std::string_view host;
  std::int32_t pid = 0;
  ConnectionId connection = 0;
  bool is_ring = false;

  static RacingClient of(const HistoryCommit& entry) {
    const ConnectionTrailer& own = entry.message.connection;
    const std::string_view caller = tool_caller(own.command(), entry.started_by());
    const std::string_view number = process_field(caller.empty() ? own.peer : caller, "pid");
    return {entry.message.domid(), process_field(own.peer, "host"),
            parse_integer<std::int32_t>(number).value_or(0), own.id.value_or(0), own.peer.empty()};
  }
  [[nodiscard]] bool is(const RacingClient& other) const {
    return domid == other.domid && host == other.host && pid == other.pid &&
           is_ring == other.is_ring && (is_ring || pid != 0 || connection == other.connection);
  }
};

/// One part of the index, decoded on demand. Commits are numbered from the newest.
class DecodedPart {
 public:
  DecodedPart(IndexPart index, CommitIdLookup lookup)
      : part(std::move(index)), id_of(std::move(lookup)) {}

  const std::vector<IndexPart::Stamp>& stamps() {
    if (stamps_.empty()) stamps_ = part.stamps();
    return stamps_;
  }

  /// Returns the commits that have a key for exactly `path`, newest first.
  const std::vector<std::uint32_t>& commits_of(const std::string& path) {
    if (is_complete_ || commits_.contains(path)) return commits_[path];
    // After this many searches, it is cheaper to decode all keys.
    is_complete_ = commits_.size() > part.size() / 32;
    if (is_complete_) commits_.clear();
    const auto prune = [&](const CommitKey& key) -> std::optional<std::size_t> {
      if (!key.is_node()) return 0;
      if (is_complete_ || path.starts_with(key.text)) return std::nullopt;
      const auto shared = std::ranges::mismatch(key.text, path).in1 - key.text.begin();
      return static_cast<std::size_t>(shared) + 1;
    };
    const auto found =
        part.find([&](const CommitKey& key) { return is_complete_ || key.text == path; }, prune);
    std::vector<std::vector<std::uint32_t>*> lists;
    lists.reserve(found.keys.size());
    for (const std::string& key : found.keys) lists.push_back(&commits_[key.substr(1)]);
    for (const auto& match : found.matches) lists[match.key]->push_back(match.commit);
    return commits_[path];
  }

  void forget() { *this = DecodedPart(part, id_of); }

  IndexPart part;
  CommitIdLookup id_of;

 private:
  std::vector<IndexPart::Stamp> stamps_;
  std::unordered_map<std::string, std::vector<std::uint32_t>> commits_;
  bool is_complete_ = false;
};

namespace {

/// Returns nullopt if the clock went back. A forged history may have any times.
std::optional<std::int64_t> interval_within(std::int64_t from_us, std::int64_t to_us,
                                            std::int64_t limit_us) {
  const auto us = static_cast<std::uint64_t>(to_us) - static_cast<std::uint64_t>(from_us);
  if (std::cmp_greater(us, limit_us)) return std::nullopt;
  return static_cast<std::int64_t>(us);
}

/// Returns the last listed request that wrote, created or removed exactly `path`, or null.
const RequestTrailer* last_change_of(const HistoryCommit& entry, std::string_view path) {
  const RequestTrailer* last = nullptr;
  for (const RequestTrailer& request : entry.message.requests) {
    if (request.path == path && request.op() != Op::kPerms) last = &request;
  }
  return last;
}

bool left_a_value(const Race& race) {
  const RequestTrailer* const request = last_change_of(race.other, race.path);
  return request != nullptr && request->op() != Op::kRm && !request->new_value().empty() &&
         request->new_value() != R"("")";
}

/// Whether the entry is as large as the creation of a domain or device.
bool is_bulk_change(const HistoryCommit& entry) {
  constexpr std::ptrdiff_t kMaxRequests = 4;
  return std::ranges::count(entry.message.requests, false, &RequestTrailer::implicit) >
         kMaxRequests;
}

/// This tool puts several writes into a transaction, which reads nothing and so protects nothing.
constexpr std::string_view kBlindWriter = "xenstore-write";

bool is_unprotected(const HistoryCommit& entry) {
  // An overwrite is reported as such.
  return !entry.message.transaction || (entry.message.connection.command() == kBlindWriter &&
                                        entry.message.details.overwrites.empty());
}

bool is_xenbus_state(const xen::Place& place) {
  return place.is_in_device_end() && place.key == "state";
}

bool is_script(const HistoryCommit& entry) {
  return !tool_caller(entry.message.connection.command(), entry.started_by()).empty();
}

/// Whether Xen's protocols expect `entry` to replace the other client's value: a driver takes over
/// the nodes that the toolstack has set up, and a guest acknowledges a request.
bool is_protocol_reply(const HistoryCommit& entry, const Race& race) {
  const xen::Place place = xen::parse(race.path);
  const std::string_view value = last_change_of(entry, race.path)->new_value();
  if (is_xenbus_state(place)) {
    const bool loses_closing = last_change_of(race.other, race.path)->new_value() == "5" &&
                               (value == "2" || value == "3" || value == "4");
    return !loses_closing && (!is_script(entry) || !is_script(race.other));
  }
  // QEMU's backends write back the toolstack's value.
  if (place.is_in_device_end() && place.key == "online" &&
      value == last_change_of(race.other, race.path)->new_value())
    return true;
  const bool is_reply =
      RacingClient::of(entry).is_ring || (RacingClient::of(race.other).is_ring && value == R"("")");
  const bool is_initial = last_change_of(race.other, race.path)->op() == Op::kCreate;
  if (place.side != xen::Side::kNone) return is_initial && is_bulk_change(race.other);
  if (place.area != xen::Area::kDomain) return false;
  // xapi's domain builder, xenguest, normalises the settings that xenopsd has just written.
  return (is_initial && place.subpath.starts_with("/platform/")) ||
         (is_reply && place.subpath.starts_with("/control/"));
}

bool reports_script_failure(const HistoryCommit& entry, std::string_view path) {
  return xen::is_hotplug_failure(path, last_change_of(entry, path)->new_value());
}

bool is_stray_write(const HistoryCommit& entry, const Race& race) {
  // netback removes the status when it closes, and only then does the removal script run.
  return last_change_of(race.other, race.path)->op() == Op::kRm &&
         !reports_script_failure(entry, race.path);
}

bool is_suspicious(const HistoryCommit& entry, const Race& race) {
  // A script that fails in a subshell reports the failure from both processes.
  if (reports_script_failure(race.other, race.path) && reports_script_failure(entry, race.path))
    return false;
  // syslog has only whole seconds, which cannot show so short an interval.
  const bool is_imprecise =
      race.interval_us == 0 && entry.time_us % kSecondUs == 0 && entry.source().is_ingested();
  return left_a_value(race) && !is_imprecise && !is_protocol_reply(entry, race);
}

/// The clients of a commit, as far as the index shows them. The numbers identify keys.
struct IndexedClients {
  std::optional<std::uint32_t> domain, pid;
  bool has_process = false, has_several = false, has_transaction = false, is_blind = false;

  void add(const CommitKey& key, std::uint32_t number) {
    using enum CommitKey::Kind;
    if (key.kind == kTransaction) has_transaction = true;
    if (key.kind == kProcess) has_process = true;
    if (key.kind == kProcess && key.text.ends_with(kBlindWriter)) is_blind = true;
    if (key.kind == kDomain && std::exchange(domain, number)) has_several = true;
    if (key.kind == kProcess && key.text.starts_with("pid=") && key.text != "pid=0" &&
        std::exchange(pid, number))
      has_several = true;
  }
  /// A squashed commit that names one process may have records of the domain's ring too.
  [[nodiscard]] bool is_single(bool may_be_squashed) const {
    return !has_several && (!has_process || (pid && !may_be_squashed));
  }
};

/// Marks the commits of `part` that may contain a suspicion.
std::vector<bool> find_suspects(DecodedPart& changes, const KeyPredicate& accepts) {
  using enum CommitKey::Kind;
  const IndexPart& part = changes.part;
  std::vector<bool> suspects(part.size());
  const auto writes = part.find(accepts, prune_other_kinds(kNodeWritten));
  if (writes.matches.empty()) return suspects;
  std::vector<IndexedClients> clients(part.size());
  for (const CommitKey::Kind kind : {kDomain, kProcess, kTransaction}) {
    const auto found = find_keys(part, kind);
    for (const auto& match : found.matches) clients[match.commit].add(found.key(match), match.key);
  }
  const auto& stamps = changes.stamps();
  const auto may_be_squashed = [&](std::size_t i) {
    return i + 1 == stamps.size() || stamps[i].seq != stamps[i + 1].seq + 1;
  };
  const auto is_single = [&](std::size_t i) { return clients[i].is_single(may_be_squashed(i)); };
  const auto is_suspect = [&](std::size_t i, std::string_view path) {
    if (!may_be_squashed(i) && clients[i].has_transaction && !clients[i].is_blind) return false;
    if (i + 1 == stamps.size() || (may_be_squashed(i) && !is_single(i))) return true;
    const std::int64_t start_us = stamps[may_be_squashed(i) ? i + 1 : i].time_us;
    const auto is_close = [&](std::size_t other) {
      return interval_within(stamps[other].time_us, start_us, kSuspicionWindowUs).has_value();
    };
    // Nearly always is_protocol_reply(), and too common to read each commit.
    if (!clients[i].has_process && is_xenbus_state(xen::parse(path))) return false;
    const auto& commits = changes.commits_of(std::string(path));
    for (auto it = std::ranges::upper_bound(commits, i); it != commits.end(); ++it) {
      if (!is_close(*it)) return false;
      if (!is_single(i) || !is_single(*it) || clients[i].domain != clients[*it].domain ||
          clients[i].pid != clients[*it].pid)
        return true;
      // Unless the client wrote the node, it may have set only the permissions.
      const auto own = std::ranges::equal_range(writes.matches, *it, {},
                                                &IndexPart::SearchResult::Match::commit);
      if (std::ranges::any_of(own, [&](const auto& key) { return writes.key(key).text == path; }))
        return false;
    }
    return is_close(stamps.size() - 1);
  };
  for (const auto& match : writes.matches) {
    if (is_suspect(match.commit, writes.key(match).text)) suspects[match.commit] = true;
  }
  return suspects;
}

}  // namespace

class RaceFinder::Index {
 public:
  explicit Index(const Repository& repository) : repository_(repository) {}

  /// Returns a part of `main`, or null after the oldest. The newest is number 0.
  Result<DecodedPart*> part(std::size_t number) {
    if (head_.is_null()) head_ = VXS_TRY(repository_.main_head());
    if (number >= parts_.size() && (parts_.empty() || !parts_.back().part.parent().is_null())) {
      std::size_t count = 0;
      VXS_TRY(walk_index_parts(repository_, head_,
                               [&](const IndexPart& next, std::size_t, const CommitIdLookup& ids) {
                                 if (count++ == parts_.size()) parts_.emplace_back(next, ids);
                                 return count <= number;
                               }));
    }
    return number < parts_.size() ? &parts_[number] : nullptr;
  }

  /// Bounds the memory of a long walk, which is now at this part.
  void move_to(std::size_t number) {
    if (number == current_) return;
    for (std::size_t i = current_; i < std::min(current_ + 2, parts_.size()); ++i) {
      if (i != number && i != number + 1) parts_[i].forget();
    }
    current_ = number;
  }

  /// Returns the records of a commit, newest first. They are valid until the next call.
  Result<const std::vector<HistoryCommit>*> records(const ObjectId& id) {
    if (records_.empty() || records_.front().id != id) {
      const HistoryCommit commit = VXS_TRY(read_commit(repository_, id));
      records_ = expand_records(commit);
    }
    return &records_;
  }

  struct Request {
    std::string path;
    Seq seq = 0;
    std::int64_t time_us = 0;
    RacingClient client;
    ObjectId squashed_in{};
  };

  /// Returns the last change to the node before `request`, if it was recent and by another client.
  Result<std::optional<Race>> find_previous(Race::Kind kind, const Request& request) {
    const auto window_us =
        kind == Race::Kind::kSuspicion ? kSuspicionWindowUs : kRecreationWindowUs;
    std::optional<Race> race;
    // Returns true to continue with older commits.
    const auto visit = [&](const ObjectId& id) -> Result<bool> {
      const auto* const entries = VXS_TRY(records(id));
      for (const HistoryCommit& other : *entries) {
        if (other.enclosing_range && other.enclosing_range->is_aggregate) return false;
        if (other.seq() >= request.seq) continue;
        if (!std::ranges::all_of(other.message.requests, &RequestTrailer::is_listed)) return false;
        if (last_change_of(other, request.path) == nullptr) continue;
        const auto us = interval_within(other.time_us, request.time_us, window_us);
        if (us && !request.client.is(RacingClient::of(other)))
          race = Race{kind, request.path, other, *us};
        return false;
      }
      return true;
    };
    if (request.squashed_in.is_null() || VXS_TRY(visit(request.squashed_in)))
      VXS_TRY(walk_recent(request, window_us, visit));
    return race;
  }

 private:
  /// Visits the commits that changed the node just before `request`, newest first.
  Result<void> walk_recent(const Request& request, std::int64_t window_us,
                           const std::function<Result<bool>(const ObjectId&)>& visit) {
    int remaining = 8;  // A guest can change the permissions of a node at any rate.
    const auto is_recent = [&](std::int64_t time_us) {
      return interval_within(time_us, request.time_us, window_us).has_value();
    };
    const auto is_later = [&](const DecodedPart& each) {
      return each.part.oldest_seq() >= request.seq;
    };
    auto number =
        static_cast<std::size_t>(std::ranges::partition_point(parts_, is_later) - parts_.begin());
    for (move_to(number);; ++number) {
      DecodedPart* const changes = VXS_TRY(part(number));
      if (changes == nullptr) return {};
      if (is_later(*changes)) continue;
      const auto& stamps = changes->stamps();
      const auto previous = std::ranges::partition_point(
          stamps, [&](const IndexPart::Stamp& stamp) { return stamp.seq >= request.seq; });
      if (previous == stamps.end() || !is_recent(previous->time_us)) return {};
      const auto& commits = changes->commits_of(request.path);
      auto it = std::ranges::partition_point(
          commits, [&](std::uint32_t commit) { return stamps[commit].seq >= request.seq; });
      for (; it != commits.end(); ++it) {
        if (!is_recent(stamps[*it].time_us) || remaining-- == 0) return {};
        if (!VXS_TRY(visit(changes->id_of(*it)))) return {};
      }
      if (!is_recent(stamps.back().time_us)) return {};
    }
  }

  const Repository& repository_;
  ObjectId head_;
  std::deque<DecodedPart> parts_;
  std::size_t current_ = 0;
  std::vector<HistoryCommit> records_;
};

RaceFinder::RaceFinder(const Repository& repository)
    : repository_(repository), index_(std::make_unique<Index>(repository)) {}

RaceFinder::~RaceFinder() = default;

Result<std::optional<Race>> RaceFinder::find(const HistoryCommit& entry) {
  if (const auto refusal = parse_refusal(entry.domain_event())) {
    const auto grant = VXS_TRY(find_late_grant(repository_, entry));
    if (!grant) return std::nullopt;
    return Race{Race::Kind::kEarlyDenial, protocol::escaped(refusal->path), *grant,
                interval_within(entry.time_us, grant->time_us, INT64_MAX).value_or(0)};
  }
  const auto& range = entry.enclosing_range;
  if (entry.is_failed_transaction() || entry.record_range() || (range && range->is_aggregate) ||
      !entry.message.domid() || (is_bulk_change(entry) && !is_script(entry)))
    return std::nullopt;
  // `vxs restore` recreates nodes on purpose.
  if (entry.message.connection.command() == "vxs") return std::nullopt;
  std::string_view created;
  for (const RequestTrailer& change : entry.message.requests) {
    const bool is_write = change.op() == Op::kWrite && is_unprotected(entry);
    if (!is_write) {
      // Only the top of a new subtree can have been the target of a removal.
      if (change.op() != Op::kCreate) continue;
      if (!created.empty() && protocol::is_below(change.path, created)) continue;
      created = change.path;
    }
    const Index::Request request{std::string(change.path), entry.seq(), entry.time_us,
                                 RacingClient::of(entry), range ? entry.id : ObjectId{}};
    auto race = VXS_TRY(
        index_->find_previous(is_write ? Race::Kind::kSuspicion : Race::Kind::kRecreated, request));
    if (race && (is_write ? is_suspicious(entry, *race) : is_stray_write(entry, *race)))
      return race;
  }
  return std::nullopt;
}

Result<void> RaceFinder::walk_suspicions(
    LogFilter range, const KeyPredicate& accepts,
    const std::function<Result<void>(const HistoryCommit&, const Race&)>& visit) {
  VXS_TRY(resolve_since(repository_, range));
  const Seq last_seq = range.up_to_seq.value_or(~Seq{0});
  const auto visit_records = [&](const ObjectId& id) -> Result<void> {
    const std::vector<HistoryCommit> entries = *VXS_TRY(index_->records(id));
    for (const HistoryCommit& entry : entries) {
      if (!range.includes(entry.seq(), entry.time_us) || !is_unprotected(entry)) continue;
      const auto race = VXS_TRY(find(entry));
      if (race && race->kind == Race::Kind::kSuspicion) VXS_TRY(visit(entry, *race));
    }
    return {};
  };
  for (std::size_t number = 0;; ++number) {
    DecodedPart* const changes = VXS_TRY(index_->part(number));
    if (changes == nullptr || changes->part.newest_seq() <= range.after_seq ||
        (range.since_us && changes->part.latest_time() < *range.since_us / kSecondUs))
      return {};
    const IndexPart part = changes->part;
    if (part.oldest_seq() > last_seq || (range.until_us && part.earliest_us() > *range.until_us)) {
      // The oldest commit may be squashed, and have earlier records.
      VXS_TRY(visit_records(changes->id_of(part.size() - 1)));
      continue;
    }
    index_->move_to(number);
    const std::vector<bool> suspects = find_suspects(*changes, accepts);
    for (std::size_t i = 0; i < suspects.size(); ++i) {
      if (suspects[i] && changes->stamps()[i].seq > range.after_seq)
        VXS_TRY(visit_records(changes->id_of(i)));
    }
  }
}

}  // namespace vxs::store::reader
