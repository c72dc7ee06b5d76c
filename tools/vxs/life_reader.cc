#include "tools/vxs/life_reader.hh"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <deque>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "protocol/escape.hh"
#include "store/history/meta_text.hh"
#include "store/history/xen_path.hh"
#include "store/history_reader/change_log.hh"
#include "store/history_reader/fold.hh"
#include "store/history_reader/line.hh"
#include "store/history_reader/main_line.hh"
#include "store/history_reader/requests.hh"
#include "store/history_reader/tree_diff.hh"
#include "store/history_reader/vm.hh"
#include "store/history_reader/whole_number.hh"
#include "tools/vxs/context.hh"
#include "tools/vxs/entry.hh"
#include "tools/vxs/life_text.hh"

namespace vxs::tools {
namespace {

namespace reader = store::reader;
using diagnosis::Life;
using diagnosis::Mark;
using diagnosis::NodeChange;
using reader::HistoryCommit;
using reader::ReadResult;
using store::ObjectId;

/// Number of commits sampled for the baseline latencies of device setup steps.
constexpr int kMostSteps = 300;

/// Maximum number of commits held for one instance, because a guest can create any number. The
/// oldest and newest are kept.
constexpr std::size_t kMostCommits = 20'000;

/// Whether a node of the VM is relevant to diagnosing its start. This excludes most of the domain
/// path, which a guest may write to continuously.
bool matters(const store::XenPath& parsed, DomId domid) {
  if (parsed.side != store::XenPath::Side::kNone || parsed.keeper != domid) return true;
  constexpr std::array<std::string_view, 6> kOfStart{"name",    "device",           "error",
                                                     "console", "control/shutdown", "hvmloader"};
  return parsed.rest.empty() || std::ranges::any_of(kOfStart, [&](std::string_view each) {
           return parsed.rest.starts_with(each);
         });
}

bool matters(std::string_view path, DomId domid) {
  return concerns(path, domid) && matters(store::parse_xen_path(path), domid);
}

/// Whether commits with this key may record a step of a device's setup.
bool is_step(const store::CommitKey& key) {
  using Kind = store::CommitKey::Kind;
  return (key.kind == Kind::kWritten || key.kind == Kind::kMade) &&
         (key.text.ends_with("/state") || key.text.ends_with("/hotplug-status"));
}

/// Returns the directories that can contain the VM's nodes: its domain path, its toolstack
/// directory and its directory in each class of dom0 backend.
ReadResult<std::vector<std::string>> places(const reader::TreeView& tree, DomId domid) {
  std::vector<std::string> found{fmt::format("/local/domain/{}", domid),
                                 fmt::format("/libxl/{}", domid)};
  const std::string back_ends = "/local/domain/0/backend";
  const auto node = tree.find(back_ends);
  if (!node) return tl::make_unexpected(node.error());
  if (!*node) return found;
  const auto kinds = tree.children(**node);
  if (!kinds) return tl::make_unexpected(kinds.error());
  for (const reader::HistoryChild& kind : *kinds) {
    found.push_back(fmt::format("{}/{}/{}", back_ends, kind.name, domid));
  }
  return found;
}

Mark mark_of(const HistoryCommit& commit, std::map<Seq, std::string>& starters) {
  Mark mark;
  mark.time_us = commit.time_us;
  mark.seq = commit.number("Seq").value_or(commit.number("After-Seq").value_or(0));
  const auto domid = reader::domain_of(commit);
  if (!domid) {
    mark.by = {0, "vxenstored"};
    return mark;
  }
  const reader::CommitConnection connection = reader::connection_of(commit);
  mark.by = {*domid, *domid == 0 ? "dom0 kernel" : fmt::format("dom{}", *domid)};
  if (connection.command.empty()) return mark;
  std::string& starter = starters[connection.first_seq == 0 ? mark.seq : connection.first_seq];
  if (const auto said = commit.trailer("Started-By"); !said.empty()) starter = said;
  mark.by.name = process_of(connection, starter);
  return mark;
}

class Reader {
 public:
  Reader(const reader::Repository& repository, DomId domid, UsualTimes* usual)
      : repository_(repository),
        usual_(usual),
        domid_(domid),
        number_('/' + std::to_string(domid)),
        home_("/local/domain" + number_) {}

  ReadResult<Life> run(const ObjectId& newest, Seq at, std::int64_t now_us) {
    newest_ = newest;
    if (usual_ != nullptr) learn_what_is_usual();
    std::int64_t until_us = now_us;
    reader::LineQuery query{.wants = {[this](const auto& key) { return may_concern(key); }}};
    while (true) {  // Each iteration reads one instance, from newest to oldest.
      Place place = Place::kWithin;
      reader::CommitHead last;
      ReadResult<Place> looked = place;
      const auto done = reader::walk_line(repository_, newest, query,
                                          [&](const reader::CommitHead& head, const auto& bytes) {
                                            if (query.up_to_seq && head.seq > *query.up_to_seq)
                                              return true;
                                            last = head;
                                            looked = look_at(head, bytes);
                                            place = looked.value_or(place);
                                            return looked && place == Place::kWithin;
                                          });
      if (!done) return tl::make_unexpected(done.error());
      if (!looked) return tl::make_unexpected(looked.error());
      // If the walk reached the start of the history, the creation is not recorded.
      const bool is_first = place == Place::kWithin;
      if (is_first && commits_.empty()) break;
      if (is_first || last.first_seq <= at) {
        return tell(place == Place::kBefore ? last.tree : ObjectId{}, until_us);
      }
      until_us = last.time_us;
      commits_.clear();
      older_.clear();
      has_introduction_ = has_name_ = has_guests_ = false;
      // This instance is too new. Continue with the commits that precede it.
      query.up_to_seq = place == Place::kBefore ? last.seq : last.first_seq - 1;
    }
    return reader::not_found(fmt::format("cannot find dom{} in the history", domid_));
  }

 private:
  /// Position of a commit relative to the instance being read.
  enum class Place : std::uint8_t { kWithin, kBegins, kBefore };

  /// Whether commits with this key may be relevant to the VM.
  [[nodiscard]] bool may_concern(const store::CommitKey& key) const {
    using Kind = store::CommitKey::Kind;
    switch (key.kind) {
      case Kind::kLife:
        return key.text == std::string_view(number_).substr(1);
      case Kind::kDomain:  // One commit by the guest is enough to show that it ran.
        return !has_guests_ && key.text == std::string_view(number_).substr(1);
      case Kind::kAll:
        return matters(key.text, domid_) || may_hold(key);
      case Kind::kMade:
      case Kind::kWritten:
        return key.text.find(number_) != std::string_view::npos && matters(key.text, domid_);
      default:
        return false;
    }
  }

  /// Whether a subtree that was created or removed as a whole may have contained nodes of the VM.
  [[nodiscard]] bool may_hold(const store::CommitKey& key) const {
    constexpr std::string_view kBackEnds = "/local/domain/0/backend";
    if (key.text.starts_with(kBackEnds)) {
      return key.text.rfind('/') <= kBackEnds.size();  // All backends, or a whole device class.
    }
    const auto is_within = [&](std::string_view path) {
      return store::may_touch({store::CommitKey::Kind::kMade, path}, key.text);
    };
    return is_within(home_) || is_within("/libxl" + number_);
  }

  ReadResult<Place> look_at(const reader::CommitHead& head, const std::string& bytes) {
    if (head.split) return Place::kWithin;
    const auto commit = head.second_parent.is_null()
                            ? reader::parse_commit(head.id, bytes)
                            : reader::read_commit(repository_, head.second_parent);
    if (!commit) return tl::make_unexpected(commit.error());
    Place place = Place::kWithin;
    for (const HistoryCommit& record : reader::unfold(*commit)) {
      place = std::max(place, take(record));
    }
    return place;
  }

  /// Whether the history contains any domain events. Read errors are ignored.
  [[nodiscard]] bool tells_of_lives() const {
    const auto is_life = [](const store::CommitKey& key) {
      return key.kind == store::CommitKey::Kind::kLife;
    };
    bool found = false;
    (void)reader::walk_line(repository_, newest_, {.wants = {is_life}},
                            [&](const auto&, const std::string& bytes) {
                              found = bytes.find("\nDomain-Event: ") != std::string::npos;
                              return !found;
                            });
    return found;
  }

  void learn_what_is_usual() {
    int left = kMostSteps;
    (void)reader::walk_line(repository_, newest_, {.wants = {is_step}},
                            [&](const reader::CommitHead& head, const std::string& bytes) {
                              usual_->note(bytes, head.time_us);
                              if (!head.second_parent.is_null()) {
                                const auto text =
                                    repository_.object(head.second_parent, GIT_OBJECT_COMMIT);
                                if (text) usual_->note(*text, head.time_us);
                              }
                              return --left > 0;
                            });
  }

  Place take(const HistoryCommit& commit) {
    const std::string_view life = commit.trailer("Domain-Event");
    if (!life.empty()) {
      if (reader::domain_of(commit) != domid_) return Place::kWithin;
      if (life == "released" && has_introduction_) return Place::kBefore;
      has_introduction_ = has_introduction_ || life == "introduced";
      keep(commit);
      return Place::kWithin;
    }
    const reader::CommitRequests requests = reader::requests_of(commit);
    // One commit by the guest is enough to show that it ran.
    const bool is_sign_of_life = !has_guests_ && reader::domain_of(commit) == domid_;
    has_guests_ = has_guests_ || is_sign_of_life;
    bool is_about_it = is_sign_of_life || !requests.complete || requests.requests.empty();
    Place place = Place::kWithin;
    for (const reader::CommitRequest& request : requests.requests) {
      is_about_it = is_about_it || matters(request.path, domid_);
      has_name_ = has_name_ || request.path == home_ + "/name";
      if (request.path != home_ || request.op != "create") continue;
      // A late hotplug script can implicitly recreate the domain path of a destroyed VM. That does
      // not start a new instance.
      const bool is_made_for_it = !request.implicit || has_introduction_ || has_name_;
      if (is_made_for_it) place = Place::kBegins;
    }
    if (is_about_it) keep(commit);
    // Within one transaction the name is written after the domain path is created, so check again.
    if (place == Place::kWithin && has_name_ && makes_home(requests)) place = Place::kBegins;
    return place;
  }

  void keep(const HistoryCommit& commit) {
    if (commits_.size() < kMostCommits / 2) {
      commits_.push_back(commit);
      return;
    }
    older_.push_back(commit);
    if (older_.size() > kMostCommits / 2) older_.pop_front();
  }

  [[nodiscard]] bool makes_home(const reader::CommitRequests& requests) const {
    return std::ranges::any_of(requests.requests, [&](const reader::CommitRequest& request) {
      return request.path == home_ && request.op == "create";
    });
  }

  /// Builds the instance from the collected commits. `before` is the tree just before the instance
  /// started; if it is null, the tree of the first commit's parent is used.
  ReadResult<Life> tell(const ObjectId& before, std::int64_t until_us) {
    Life life;
    life.domid = domid_;
    life.until_us = until_us;
    life.has_records = has_introduction_ || tells_of_lives();
    commits_.insert(commits_.end(), older_.begin(), older_.end());
    std::ranges::reverse(commits_);
    ObjectId tree = before;
    if (tree.is_null() && !commits_.empty() && !commits_.front().parents.empty()) {
      const auto parent = reader::read_commit_head(repository_, commits_.front().parents.front());
      if (!parent) return tl::make_unexpected(parent.error());
      tree = parent->tree;
    }
    if (const auto done = add_left_over(life, tree); !done)
      return tl::make_unexpected(done.error());
    for (const HistoryCommit& commit : commits_) {
      const Mark mark = mark_of(commit, starters_);
      life.until_us = std::max(life.until_us, mark.time_us);
      if (const auto event = commit.trailer("Domain-Event"); !event.empty()) {
        note_life(life, commit, event, mark);
      } else if (const auto done = add_changes(life, commit, mark); !done) {
        return tl::make_unexpected(done.error());
      }
    }
    if (life.changes.empty() && !life.introduced) {
      return reader::not_found(fmt::format("cannot find dom{} in the history", domid_));
    }
    label_guest_changes(life);
    return life;
  }

  /// Replaces the actor "dom5" with "web1 (dom5)" in the VM's own changes.
  static void label_guest_changes(Life& life) {
    const std::string unnamed = reader::vm_label("", life.domid);
    const std::string label = label_of(life);
    for (NodeChange& change : life.changes) {
      Mark& mark = change.mark;
      if (mark.by.domid == life.domid && mark.by.name == unnamed) mark.by.name = label;
    }
  }

  static void note_life(Life& life, const HistoryCommit& commit, std::string_view event,
                        const Mark& mark) {
    if (event == "introduced") {
      life.introduced = mark;
      life.incarnation = commit.number("Incarnation").value_or(0);
    } else if (event == "released") {
      life.released = mark;
    } else if (event == "resumed") {
      life.shut_down.reset();
      life.shutdown = diagnosis::Shutdown::kNone;
    } else if (event.starts_with("shutdown ")) {
      life.shut_down = mark;
      life.shutdown_reason = event.substr(event.find(' ') + 1);
      const bool is_crash = life.shutdown_reason == "crash" || life.shutdown_reason == "watchdog";
      life.shutdown = is_crash ? diagnosis::Shutdown::kCrash : diagnosis::Shutdown::kOrderly;
    }
  }

  ReadResult<void> add_left_over(Life& life, const ObjectId& tree) {
    auto nodes = nodes_of(reader::TreeView(repository_, tree), domid_);
    if (!nodes) return tl::make_unexpected(nodes.error());
    for (const NodeChange& node : *nodes) live_.insert_or_assign(node.path, node);
    life.left_over = *std::move(nodes);
    return {};
  }

  ReadResult<void> add_changes(Life& life, const HistoryCommit& commit, const Mark& mark) {
    if (commit.fold) {
      add_requests(life, commit, mark);
      return {};
    }
    ObjectId before;
    if (!commit.parents.empty()) {
      const auto parent = reader::read_commit_head(repository_, commit.parents.front());
      if (!parent) return tl::make_unexpected(parent.error());
      before = parent->tree;
    }
    return reader::diff_trees(
        reader::TreeView(repository_, before), reader::TreeView(repository_, commit.tree), "/",
        [&](const reader::NodeChange& node) {
          if (concerns(node.path, domid_)) {
            add(life, {mark, node.path, node.new_value, node.created, node.new_perms});
          }
          return true;
        });
  }

  void add(Life& life, NodeChange change) {
    if (change.value) {
      live_.insert_or_assign(change.path, change);
    } else {
      live_.erase(change.path);
    }
    life.changes.push_back(std::move(change));
  }

  /// Adds the changes of a record in a squashed or aggregate commit. The record has no tree of its
  /// own, so the changes come from the requests in the commit message.
  void add_requests(Life& life, const HistoryCommit& commit, const Mark& mark) {
    for (const reader::CommitRequest& request : reader::requests_of(commit).requests) {
      const std::string path = protocol::unescape(request.path).value_or(request.path);
      if (request.op == "rm") {
        remove_below(life, path, mark);
      } else if (!concerns(path, domid_)) {
        continue;
      } else if (request.op == "perms") {
        const auto known = live_.find(path);
        auto permissions = store::parse_permissions(request.outcome);
        if (known == live_.end() || !permissions) continue;
        add(life, {mark, path, known->second.value, false, *std::move(permissions)});
      } else {
        const auto known = live_.find(path);
        const bool is_new = request.op == "create" || known == live_.end();
        auto permissions = is_new ? permissions_above(path) : known->second.permissions;
        add(life, {mark, path, shown(request.outcome), is_new, std::move(permissions)});
      }
    }
  }

  /// Nodes inherit the permissions of their parent.
  [[nodiscard]] std::vector<protocol::PermEntry> permissions_above(const std::string& path) const {
    const auto parent = live_.find(path.substr(0, path.rfind('/')));
    return parent == live_.end() ? std::vector<protocol::PermEntry>() : parent->second.permissions;
  }

  void remove_below(Life& life, const std::string& path, const Mark& mark) {
    std::vector<std::string> gone;
    for (auto node = live_.lower_bound(path); node != live_.end(); ++node) {
      if (!node->first.starts_with(path)) break;
      if (node->first.size() == path.size() || node->first[path.size()] == '/') {
        gone.push_back(node->first);
      }
    }
    for (std::string& each : gone) add(life, {mark, std::move(each), std::nullopt, false, {}});
  }

  /// Decodes a value as it appears in a commit message, where long values are truncated.
  static std::string shown(std::string_view text) {
    if (!text.starts_with('"')) return std::string(text);
    // Keep the ellipsis: the report's filter relies on it to recognise a truncated credential.
    const std::string ellipsis = text.ends_with("…") ? "…" : "";
    text.remove_prefix(1);
    text = text.substr(0, text.rfind('"'));
    return protocol::unescape(text).value_or(std::string(text)) + ellipsis;
  }

  const reader::Repository& repository_;
  UsualTimes* usual_;  ///< Null if no baseline was requested.
  ObjectId newest_;
  DomId domid_;
  std::string number_;  ///< For example "/5".
  std::string home_;
  std::vector<HistoryCommit> commits_;  ///< Newest first.
  std::deque<HistoryCommit> older_;     ///< The oldest commits, once `commits_` is full.
  bool has_introduction_ = false, has_name_ = false, has_guests_ = false;
  std::map<Seq, std::string> starters_;
  /// The VM's nodes after the changes so far.
  std::map<std::string, NodeChange, std::less<>> live_;
};

}  // namespace

std::optional<DomId> life_of(const store::CommitKey& key) {
  if (key.kind == store::CommitKey::Kind::kLife) return reader::whole_number<DomId>(key.text);
  if (!key.is_node()) return std::nullopt;
  const store::XenPath node = store::parse_xen_path(key.text);
  return node.domid.value_or(0) != 0 && matters(node, *node.domid) ? node.domid : std::nullopt;
}

bool concerns(std::string_view path, DomId domid) {
  const store::XenPath parsed = store::parse_xen_path(path);
  if (parsed.domid == domid) return true;
  constexpr std::string_view kErrors = "error/backend/";
  if (!parsed.rest.starts_with(kErrors)) return false;
  const std::string_view device = parsed.rest.substr(kErrors.size());  // "vif/5/0/error"
  const std::size_t id = std::min(device.find('/'), device.size() - 1) + 1;
  return device.substr(id).starts_with(std::to_string(domid) + '/');
}

ReadResult<std::vector<NodeChange>> nodes_of(const reader::TreeView& tree, DomId domid) {
  const auto where = places(tree, domid);
  if (!where) return tl::make_unexpected(where.error());
  std::vector<NodeChange> nodes;
  const reader::TreeView nothing(tree.repository(), {});
  for (const std::string& place : *where) {
    const auto done = reader::diff_trees(nothing, tree, place, [&](const reader::NodeChange& node) {
      if (concerns(node.path, domid)) {
        nodes.push_back({{}, node.path, node.new_value, false, node.new_perms});
      }
      return true;
    });
    if (!done) return tl::make_unexpected(done.error());
  }
  return nodes;
}

ReadResult<Life> read_life(const reader::Repository& repository, const ObjectId& head, DomId domid,
                           Seq at, std::int64_t now_us, UsualTimes* usual) {
  return Reader(repository, domid, usual).run(head, at, now_us);
}

ReadResult<Life> find_life(const CommonOptions& common, const reader::Repository& repository,
                           const std::string& vm, std::optional<UsualTimes>* usual) {
  const auto id = repository.main_head();
  if (!id) return tl::make_unexpected(id.error());
  const auto head = reader::read_commit_head(repository, *id);
  if (!head) return tl::make_unexpected(head.error());
  const auto found = reader::find_vm(repository, *id, vm);
  if (!found) return tl::make_unexpected(found.error());
  if (usual != nullptr) usual->emplace(found->domid);
  return read_life(repository, *id, found->domid, found->from == 0 ? found->to : found->from,
                   known_until(common, *head), usual == nullptr ? nullptr : &**usual);
}

}  // namespace vxs::tools
