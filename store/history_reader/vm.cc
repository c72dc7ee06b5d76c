#include "store/history_reader/vm.hh"

#include <fmt/format.h>

#include <algorithm>
#include <cctype>
#include <optional>
#include <vector>

#include "store/history/commit_message.hh"
#include "store/history/domain_life.hh"
#include "store/history/tree_text.hh"
#include "store/history/xen_path.hh"
#include "store/history_reader/fold.hh"
#include "store/history_reader/line.hh"
#include "store/history_reader/main_line.hh"
#include "store/history_reader/requests.hh"
#include "store/history_reader/whole_number.hh"

namespace vxs::store::reader {
namespace {

std::string home_of(DomId domid) { return fmt::format("/local/domain/{}", domid); }

/// The Seq with which the home of a VM was made; 0: it has none.
ReadResult<Seq> made_at(const TreeView& tree, DomId domid) {
  const auto home = tree.find(home_of(domid));
  if (!home) return tl::make_unexpected(home.error());
  if (!*home) return Seq{0};
  const auto meta = tree.meta(**home);
  if (!meta) return tl::make_unexpected(meta.error());
  return meta->created.seq;
}

/// The whole name that a node of a tree holds; "" if there is none.
std::string name_at(const TreeView& tree, const std::string& path) {
  const auto node = tree.find(path);
  if (!node || !*node) return {};
  bool is_left_out = false;
  const auto value = tree.value(**node, &is_left_out);
  return value && !is_left_out ? *value : std::string();
}

std::string whole_name_in(const TreeView& tree, DomId domid) {
  return name_at(tree, home_of(domid) + "/name");
}

/// What somebody typed.
struct Wanted {
  std::string name;                        ///< as commits show it, which may cut it; "": any
  std::optional<std::string> whole_name;   ///< nothing: it was typed as commits show it
  std::optional<DomId> domid;              ///< nothing: any
  std::optional<Incarnation> incarnation;  ///< nothing: any
  std::string uuid;                        ///< in lower case, if the name may also be a UUID
  std::string moment;                      ///< "": none

  [[nodiscard]] bool is_domid() const { return name.empty() && domid && !incarnation; }
  /// Whether the VM has the name that is wanted.
  [[nodiscard]] bool is_name_in(const TreeView& tree, DomId id) const {
    return is_name(whole_name_in(tree, id));
  }
  [[nodiscard]] bool is_name(const std::string& found) const {
    return vm_name(found) == name && (!whole_name || found == *whole_name);
  }
};

std::optional<Wanted> parse(std::string_view text) {
  Wanted wanted;
  if (const std::size_t at = text.find('@', 1); at != std::string_view::npos) {
    wanted.moment = text.substr(at + 1);
    if (wanted.moment.empty()) return std::nullopt;
    text = text.substr(0, at);
  }
  const std::string_view id = text.starts_with("dom") ? text.substr(3) : text;
  const std::string_view number = id.substr(0, id.find('#'));
  const auto label = parse_vm_label(text);
  if (const auto domid = whole_number<DomId>(number); domid && !label) {
    wanted.domid = domid;
    if (number.size() == id.size()) return wanted;
    wanted.incarnation = whole_number<Incarnation>(id.substr(number.size() + 1));
    return wanted.incarnation ? std::optional(wanted) : std::nullopt;
  }
  if (label) {
    wanted.domid = label->domid;
    text = label->name;
  } else if (text.find('/') != std::string_view::npos) {
    return std::nullopt;
  }
  // As it is, or as it was printed.
  const bool is_printed = text.starts_with('"') || text.ends_with("…");
  wanted.name = is_printed ? std::string(text) : shown_value(text);
  if (!is_printed) wanted.whole_name = text;
  if (looks_like_uuid(text) && !wanted.domid) {
    for (const char c : text) wanted.uuid += static_cast<char>(std::tolower(c));
  }
  return text.empty() ? std::nullopt : std::optional(wanted);
}

/// Calls `visit(record)` for each commit on the line that has one of the keys that `wants` names,
/// newest first, with the transaction that it brought in, each record of a folded one by itself.
ReadResult<void> walk_records(const Repository& repository, const ObjectId& newest,
                              const LineQuery& query,
                              const std::function<bool(const HistoryCommit&)>& visit) {
  ReadResult<void> read;
  const auto done =
      walk_line(repository, newest, query, [&](const CommitHead& head, const std::string& bytes) {
        auto commit = head.second_parent.is_null() ? parse_commit(head.id, bytes)
                                                   : read_commit(repository, head.second_parent);
        if (!commit) {
          read = tl::make_unexpected(commit.error());
          return false;
        }
        commit->tree = head.tree;
        return std::ranges::all_of(unfold(*commit), visit);
      });
  return done ? read : done;
}

/// The domids that a commit gave this name, or another that looks the same where it is cut.
std::vector<DomId> named_by(const HistoryCommit& commit, const Wanted& wanted) {
  std::vector<DomId> named;
  for (const CommitRequest& request : requests_of(commit).requests) {
    const XenPath node = parse_xen_path(request.path);
    const bool is_name = node.domid && request.path == home_of(*node.domid) + "/name";
    if (is_name && request.outcome == wanted.name &&
        (!wanted.domid || wanted.domid == node.domid)) {
      named.push_back(*node.domid);
    }
  }
  return named;
}

/// True if the commit says that the VM was introduced with this incarnation.
bool introduces(const HistoryCommit& commit, const Wanted& wanted) {
  return commit.trailer("Domain-Event") == "introduced" &&
         commit.number("Domain") == *wanted.domid &&
         commit.number("Incarnation") == *wanted.incarnation;
}

class Finder {
 public:
  Finder(const Repository& repository, const ObjectId& now, const Wanted& wanted)
      : repository_(repository), now_(now), wanted_(wanted) {}

  /// The life in the tree of a commit; nothing if it is not there.
  ReadResult<std::optional<VmLife>> in(const ObjectId& commit) {
    const auto head = read_commit_head(repository_, commit);
    if (!head) return tl::make_unexpected(head.error());
    const TreeView tree(repository_, head->tree);
    auto domid = wanted_.domid;
    if (!wanted_.name.empty()) {
      const auto named = find_named(head->tree);
      if (!named) return tl::make_unexpected(named.error());
      domid = *named;
    }
    if (!domid) return std::nullopt;
    const auto from = made_at(tree, *domid);
    if (!from) return tl::make_unexpected(from.error());
    if (*from == 0) return std::nullopt;
    return VmLife{.domid = *domid, .from = *from};
  }

  /// The last one before `now` that is not there any more.
  ReadResult<std::optional<VmLife>> before() {
    std::optional<VmLife> found;
    ReadResult<Seq> from = Seq{0};
    const auto done = walk_records(
        repository_, now_, {.wants = {[this](const CommitKey& key) { return may_begin(key); }}},
        [&](const HistoryCommit& commit) {
          const TreeView tree(repository_, commit.tree);
          std::optional<DomId> domid;
          if (wanted_.name.empty()) {
            if (introduces(commit, wanted_)) domid = wanted_.domid;
          } else if (!commit.trailer("Domain-Event").empty()) {
            const auto about = static_cast<DomId>(commit.number("Domain").value_or(0));
            if (has_uuid(commit.tree, about)) domid = about;
          } else {
            const std::vector<DomId> named = named_by(commit, wanted_);
            const auto is_it = [&](DomId each) { return wanted_.is_name_in(tree, each); };
            const auto it = std::ranges::find_if(named, is_it);
            if (it != named.end()) domid = *it;
          }
          if (!domid) return true;
          from = made_at(tree, *domid);
          if (from && *from != 0) found = VmLife{.domid = *domid, .from = *from};
          return !found && from;
        });
    if (!done) return tl::make_unexpected(done.error());
    if (!from) return tl::make_unexpected(from.error());
    return found;
  }

  /// Looks up when the life ended.
  ReadResult<VmLife> with_end(VmLife life) {
    const std::string home = home_of(life.domid);
    LineQuery query{.after_seq = life.from};
    query.wants.emplace_back([&](const CommitKey& key) {
      return key.kind == CommitKey::Kind::kAll && key.text == home;
    });
    const auto is_removal = [&](const CommitRequest& request) {
      return request.op == "rm" && request.path == home;
    };
    const auto done = walk_records(repository_, now_, query, [&](const HistoryCommit& commit) {
      if (commit.seq() <= life.from) return false;  // in the fold in which it began
      if (std::ranges::any_of(requests_of(commit).requests, is_removal)) life.to = commit.seq();
      return true;
    });
    if (!done) return tl::make_unexpected(done.error());
    return life;
  }

 private:
  [[nodiscard]] bool has_uuid(const ObjectId& tree, DomId domid) const {
    return !wanted_.uuid.empty() &&
           life_value(domain_file(repository_, tree, domid), "uuid") == wanted_.uuid;
  }

  [[nodiscard]] bool may_begin(const CommitKey& key) const {
    if (!wanted_.uuid.empty() && key.kind == CommitKey::Kind::kLife) return true;
    if (!wanted_.name.empty()) {
      return key.kind == CommitKey::Kind::kNamed && key.text == wanted_.name;
    }
    return key.kind == CommitKey::Kind::kLife && key.text == std::to_string(*wanted_.domid);
  }

  ReadResult<std::optional<DomId>> find_named(const ObjectId& root) {
    const TreeView tree(repository_, root);
    if (wanted_.domid) {
      return wanted_.is_name_in(tree, *wanted_.domid) ? wanted_.domid : std::nullopt;
    }
    const auto homes = tree.find("/local/domain");
    if (!homes) return tl::make_unexpected(homes.error());
    if (!*homes) return std::nullopt;
    const auto children = tree.children(**homes);
    if (!children) return tl::make_unexpected(children.error());
    for (const HistoryChild& child : *children) {
      const auto domid = whole_number<DomId>(child.name);
      const TreeView home(repository_, child.node.id);  // its nodes are found there at once
      if (domid && child.node.kind == HistoryNode::Kind::kDirectory &&
          (wanted_.is_name(name_at(home, "/name")) || has_uuid(root, *domid))) {
        return domid;
      }
    }
    return std::nullopt;
  }

  const Repository& repository_;
  ObjectId now_;
  const Wanted& wanted_;
};

}  // namespace

std::string vm_label(std::string_view name, DomId domid) {
  return name.empty() ? fmt::format("dom{}", domid) : fmt::format("{} (dom{})", name, domid);
}

std::optional<NameAndDomid> parse_vm_label(std::string_view text) {
  const bool has_parentheses = text.ends_with(')');
  if (has_parentheses) text.remove_suffix(1);
  const std::string_view separator = has_parentheses ? " (dom" : "/";
  const std::size_t at = text.rfind(separator);
  if (at == std::string_view::npos) return std::nullopt;
  const auto domid = whole_number<DomId>(text.substr(at + separator.size()));
  if (!domid) return std::nullopt;
  return NameAndDomid{.name = text.substr(0, at), .domid = *domid};
}

bool looks_like_uuid(std::string_view text) noexcept {
  constexpr std::string_view kForm = "xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx";
  return std::ranges::equal(text, kForm, [](char c, char form) {
    return form == '-' ? c == '-' : std::isxdigit(static_cast<unsigned char>(c)) != 0;
  });
}

std::string domain_file(const Repository& repository, const ObjectId& tree, DomId domid) {
  const std::string path = life_path(domid);
  ObjectId id = tree;
  for (std::size_t at = 0; at < path.size();) {
    const std::size_t end = std::min(path.find('/', at), path.size());
    const auto directory = repository.tree(id);
    const auto entry = directory
                           ? find_entry(*directory, std::string_view(path).substr(at, end - at))
                           : std::nullopt;
    if (!entry) return {};
    id = entry->id;
    at = end + 1;
  }
  const auto text = repository.blob(id);
  return text ? std::string(*text) : std::string();
}

std::string vm_name_in(const TreeView& tree, DomId domid) {
  return vm_name(whole_name_in(tree, domid));
}

ReadResult<bool> is_there(const TreeView& tree, const VmLife& vm) {
  if (vm.from == 0) return true;
  return made_at(tree, vm.domid).map([&](Seq made) { return made == vm.from; });
}

ReadResult<VmLife> find_vm(const Repository& repository, const ObjectId& now, std::string_view text,
                           bool ever) {
  const auto wanted = parse(text);
  if (!wanted) {
    return bad_request(fmt::format(
        "invalid VM '{}': expected a name (web1), a domid (7, dom7), both ('web1 (dom7)', web1/7), "
        "a UUID or a domain instance (dom7#161), optionally followed by @REV (web1@22:35)",
        text));
  }
  if (wanted->is_domid() && wanted->moment.empty()) {
    VmLife all;
    all.domid = *wanted->domid;
    return all;
  }
  Finder finder(repository, now, *wanted);
  if (!wanted->moment.empty()) {
    const auto moment = parse_revision(repository, wanted->moment);
    if (!moment) return tl::make_unexpected(moment.error());
    const auto commit = resolve_moment(repository, *moment);
    if (!commit) return tl::make_unexpected(commit.error());
    const auto life = finder.in(*commit);
    if (!life) return tl::make_unexpected(life.error());
    if (!*life)
      return not_found(fmt::format("cannot find VM '{}': it did not exist at that revision", text));
    return finder.with_end(**life);
  }
  if (!wanted->incarnation) {
    const auto life = finder.in(now);
    if (!life) return tl::make_unexpected(life.error());
    if (*life) return **life;
  }
  const auto life =
      ever || wanted->incarnation ? finder.before() : ReadResult<std::optional<VmLife>>();
  if (!life) return tl::make_unexpected(life.error());
  if (!*life) {
    return not_found(
        fmt::format("cannot find VM '{}' in the history; run 'vxs vms' to list VMs (names come "
                    "from /local/domain/N/name)",
                    text));
  }
  return finder.with_end(**life);
}

const std::string& VmLabels::name(const HistoryCommit& commit, DomId domid) {
  ObjectId tree = commit.tree;
  auto made = made_at(TreeView(repository_, tree), domid);
  if (made && *made == 0 && !commit.parents.empty()) {
    if (const auto parent = read_commit_head(repository_, commit.parents.front())) {
      tree = parent->tree;
      made = made_at(TreeView(repository_, tree), domid);
    }
  }
  const auto [at, is_new] = names_.try_emplace({domid, made.value_or(0)});
  if (is_new && domid != 0) at->second = vm_name_in(TreeView(repository_, tree), domid);
  return at->second;
}

std::string VmLabels::of(const HistoryCommit& commit, DomId domid) {
  return vm_label(name(commit, domid), domid);
}

std::string VmLabels::path(const HistoryCommit& commit, std::string_view path) {
  const auto domid = parse_xen_path(path).domid;
  const std::string home = home_of(domid.value_or(0)) + '/';
  if (!domid || *domid == 0 || !path.starts_with(home)) return std::string(path);
  const std::string& known = name(commit, *domid);
  const bool plain = !known.empty() && known.find_first_of("\":@#/…") == std::string::npos;
  return (plain ? known : fmt::format("dom{}", *domid)) + ':' +
         std::string(path.substr(home.size()));
}

}  // namespace vxs::store::reader
