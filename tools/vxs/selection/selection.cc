#include "tools/vxs/selection/selection.hh"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>
#include <functional>
#include <utility>

#include "protocol/escape.hh"
#include "store/base/numbers.hh"
#include "store/history/format/message_parts.hh"
#include "store/history/format/refusal.hh"
#include "store/history/reader/attempts.hh"
#include "store/history/reader/requests.hh"
#include "tools/vxs/commits/entry.hh"
#include "tools/vxs/commits/refusal_format.hh"
#include "tools/vxs/context/since.hh"
#include "tools/vxs/selection/author_filter.hh"
#include "tools/vxs/selection/grep_pattern.hh"
#include "tools/vxs/selection/node_filter.hh"
#include "tools/vxs/selection/operands.hh"

namespace vxs::tools {
namespace {

using store::Op;

/// The index lacks the reads of committed transactions, so only this many are searched by default.
constexpr std::uint64_t kMaxSearchedForReads = 1000;

bool is_watch_op(std::string_view op) { return op == "watch" || op == "unwatch"; }

Result<Op> parse_op_option(std::string_view op) {
  // Each valid value, and the words that users are likely to try instead.
  constexpr std::array<std::pair<Op, std::string_view>, 13> kChoices{{
      {Op::kCreate, " add new mkdir created "},
      {Op::kWrite, " set put update modify change "},
      {Op::kRm, " delete deleted del remove removed unlink "},
      {Op::kPerms, " perm permissions chmod setperms set_perms "},
      {Op::kIntroduced, " introduce start started "},
      {Op::kShutdown, " crash crashed stop stopped reboot "},
      {Op::kResumed, " resume "},
      {Op::kUuidChanged, " uuid "},
      {Op::kReleased, " release destroy destroyed "},
      {Op::kRefused, " refuse refusal denied rejected error quota "},
      {Op::kSnapshot, ""},
      {Op::kGap, ""},
      {Op::kSplit, ""},
  }};
  if (op.empty() || is_watch_op(op)) return Op::kNone;
  std::vector<std::string_view> names;
  std::string hint;
  for (const auto& [choice, synonyms] : kChoices) {
    const std::string_view name = store::kOps.name(choice);
    if (name == op) return choice;
    names.push_back(name);
    if (synonyms.find(fmt::format(" {} ", op)) != std::string_view::npos) {
      hint = fmt::format("did you mean '{}'?", name);
    }
  }
  return invalid(fmt::format("invalid operation '{}': expected one of {}, watch, unwatch", op,
                             fmt::join(names, ", ")),
                 hint);
}

bool key_may_match_op(const store::CommitKey& key, Op op) {
  using Kind = store::CommitKey::Kind;
  if (op == Op::kWrite) return key.kind == Kind::kNodeWritten || key.kind == Kind::kSubtree;
  if (op == Op::kCreate || op == Op::kPerms)
    return key.kind == Kind::kNodeCreated || key.kind == Kind::kSubtree;
  if (op == Op::kRm) return key.kind == Kind::kSubtree;
  return !store::is_domain_event(op) || key.kind == Kind::kDomainEvent ||
         key.kind == Kind::kRefusedPath;
}

/// One difference between two trees can be the result of several operations.
bool is_result_of(const reader::NodeChange& change, Op op) {
  if (op == Op::kCreate) return change.created;
  if (op == Op::kRm) return change.removed;
  if (change.created || change.removed) return false;
  return (op == Op::kWrite && change.value_changed()) ||
         (op == Op::kPerms && change.perms_changed());
}

/// Whether the commit changes nodes that its message does not list.
bool has_unlisted_changes(const reader::CommitRequests& listed) {
  return !listed.complete || listed.category == Op::kNone || listed.category == Op::kSnapshot ||
         listed.category == Op::kGap;
}

bool contains_text(std::string_view text, std::string_view part) {
  return text.find(part) != std::string_view::npos;
}

/// The opposite of has_unlisted_changes() for a raw commit, which also has no truncated value.
/// Returns false if in doubt. It runs for most commits, so it does not parse them.
bool shows_all_changes(std::string_view commit) {
  const std::size_t request = commit.find("Request: ");
  return request != 0 && request != std::string_view::npos && commit[request - 1] == '\n' &&
         !contains_text(commit, store::kEllipsis) && !contains_text(commit, "Gap: ");
}

/// A record of a squashed commit shares its tree with other records. If its list is truncated, any
/// of the commit's changes may be its own, and it is shown rather than hidden.
bool may_have_changed(const reader::CommitRequests& listed, const std::string& path) {
  return has_unlisted_changes(listed) ||
         std::ranges::count(listed.requests, path, &reader::CommitRequest::path) != 0;
}

}  // namespace

class Selection::Matcher {
 public:
  explicit Matcher(const reader::Repository& repository) : repository_(repository) {}

  /// The predicates of `filter` refer to this object, so it must not move afterwards.
  Result<void> resolve(const SelectionOptions& options) {
    op_ = VXS_TRY(parse_op_option(options.op));
    if (is_watch_op(options.op)) selects_watch_start = options.op == "watch";
    value_ = protocol::escaped(options.value);
    if (!options.grep.empty())
      grep_ = VXS_TRY(GrepPattern::compile(options.grep, options.ignore_case));
    operands = VXS_TRY(classify_operands(repository_, options));
    VXS_TRY(set_range(repository_, operands.since, operands.until, filter));
    is_reversed = (filter.up_to_seq && *filter.up_to_seq < filter.after_seq) ||
                  (filter.since_us && filter.until_us && *filter.until_us < *filter.since_us);
    author_ = VXS_TRY(AuthorFilter::resolve(repository_, options.by));
    nodes = VXS_TRY(NodeFilter::resolve(repository_, operands));
    nodes.restrict_to_lifetime(filter);
    if (options.with_reads && !nodes.selects_all() && op_ == Op::kNone && value_.empty() &&
        has_path_or_device())
      read_budget_ = operands.since.empty() ? kMaxSearchedForReads : UINT64_MAX;
    add_key_filters();
    if (grep_ || !value_.empty())
      filter.text_filter = std::bind_front(&Matcher::may_match_text, this);
    return {};
  }

  [[nodiscard]] bool is_range_only() const noexcept {
    return !filters_changes() && author_.selects_all() && !grep_ && !selects_watch_start;
  }

  [[nodiscard]] Result<bool> matches(const reader::HistoryCommit& commit) const {
    if (selects_watch_start || !author_.matches(commit)) return false;
    if (!filters_changes() && !grep_) return true;
    const reader::CommitRequests listed = reader::parse_requests(commit);
    if (filters_changes()) {
      const bool is_match = VXS_TRY(matches_content(commit, listed));
      if (!is_match) return false;
    }
    return grep_ ? matches_grep(commit, listed) : true;
  }

  [[nodiscard]] bool can_match_watches() const { return op_ == Op::kNone && value_.empty(); }

  [[nodiscard]] bool matches_watch(const store::WatchEvent& watch,
                                   const reader::WatchChange& change) const {
    return selects_watch_start.value_or(change.is_start()) == change.is_start() &&
           author_.matches(watch) && nodes.selects_watch(watch, change.seq) &&
           (!grep_ || grep_->is_found_in(watch.path));
  }

  [[nodiscard]] bool has_subject() const noexcept {
    return !operands.vms.empty() || !operands.paths.empty() || !author_.selects_all();
  }

  [[nodiscard]] bool has_only_vms() const noexcept {
    return !operands.vms.empty() && !has_path_or_device() && author_.selects_all();
  }

  [[nodiscard]] Result<std::vector<std::string>> notes(const reader::LogFilter& searched,
                                                       bool is_empty) const {
    std::vector<std::string> texts;
    const auto omissions = VXS_TRY(find_omitted_refusals(searched));
    if (omissions) {
      reader::VmLabels labels(repository_);
      texts.push_back(describe_omissions(*omissions, labels));
    }
    if (reads_searched_from_ != 0) {
      texts.push_back(
          fmt::format("the reads of committed transactions before #{} were not searched; use "
                      "--since to include them",
                      reads_searched_from_));
    }
    for (const AuthorName& name : author_.names()) {
      if (!is_empty || is_recorded(name)) continue;
      texts.push_back(fmt::format(
          "no change by a client named '{}' is recorded ({})", name.argument(),
          name.argument().find(',') == std::string::npos ? "'top commands' lists the names"
                                                         : "repeat --by to select several"));
    }
    return texts;
  }

  std::optional<bool> selects_watch_start;  ///< Set if --op selects watches.
  Operands operands;
  NodeFilter nodes;
  reader::LogFilter filter;
  bool is_reversed = false;  ///< The range that the user gave ends before it starts.

 private:
  using ChangePredicate = std::function<bool(const reader::NodeChange&)>;

  [[nodiscard]] bool has_path_or_device() const noexcept {
    const auto has_device = [](const Operands::Vm& vm) { return !vm.device.empty(); };
    return !operands.paths.empty() || std::ranges::any_of(operands.vms, has_device);
  }

  [[nodiscard]] bool filters_changes() const noexcept {
    return !nodes.selects_all() || op_ != Op::kNone || !value_.empty();
  }

  [[nodiscard]] Result<std::optional<reader::RefusalOmissions>> find_omitted_refusals(
      const reader::LogFilter& searched) const {
    if ((op_ != Op::kNone && op_ != Op::kRefused) || selects_watch_start || !value_.empty() ||
        searched.only_transactions || searched.only_overwrites ||
        searched.source == reader::LogSource::kFailed)
      return std::nullopt;
    // Without an index, looking back reads an hour of commits. A list that -n has cut short does
    // not claim to be complete, and its continuation has the note.
    const bool is_cut = searched.after_seq > filter.after_seq;
    const bool looks_back = !is_cut || op_ == Op::kRefused || repository_.trusts_index();
    return reader::find_omitted_refusals(
        repository_, searched.range(), nodes.root(),
        [&](const reader::HistoryCommit& commit) {
          const auto refusal = store::parse_refusal(commit.domain_event());
          return refusal && author_.matches(commit) &&
                 (nodes.selects_domain(commit.message.domid()) ||
                  nodes.may_contain_below(refusal->path));
        },
        looks_back);
  }

  /// Returns true if in doubt.
  [[nodiscard]] bool is_recorded(const AuthorName& name) const {
    reader::LogFilter any;
    any.source = reader::LogSource::kAll;
    any.key_filters = {name.index_predicate()};
    any.prune = [](const store::CommitKey& key) {
      using enum store::CommitKey::Kind;
      return key.kind == kProcess || key.kind == kDomain ? std::nullopt
                                                         : std::optional<std::size_t>(0);
    };
    const auto head = repository_.main_head();
    if (name.is_vm() || !any.key_filters.front() || !head) return true;
    bool is_found = false;
    const auto stop = [&](const reader::HistoryCommit&) {
      is_found = true;
      return false;
    };
    return !reader::walk_log(repository_, *head, any, stop) || is_found;
  }

  void add_key_filters() {
    if (nodes.root() != "/") {
      filter.prune = [this](const store::CommitKey& key) {
        return key.is_node() ? store::prune_outside(key, nodes.root()) : std::nullopt;
      };
    }
    if (!nodes.selects_all() || op_ != Op::kNone) {
      filter.key_filters.emplace_back([this](const store::CommitKey& key) {
        if (read_budget_ != 0 && key.kind == store::CommitKey::Kind::kTransaction) return true;
        return (op_ == Op::kNone || key_may_match_op(key, op_)) &&
               (nodes.selects_all() || nodes.may_match(key));
      });
    }
    if (store::is_indexed_value(value_)) {
      filter.key_filters.emplace_back([this](const store::CommitKey& key) {
        if (key.kind == store::CommitKey::Kind::kSubtree) return key.text == "/";  // A snapshot.
        return key.kind == store::CommitKey::Kind::kValue &&
               (key.text == store::kEllipsis || key.text.find(value_) != std::string_view::npos);
      });
    }
    if (auto predicate = author_.index_predicate())
      filter.key_filters.push_back(std::move(predicate));
  }

  [[nodiscard]] bool may_match_text(std::string_view commit) const {
    // The subjects of the records in a squashed or aggregate commit are not in its text.
    const bool lacks_text =
        !contains_text(commit, value_) ||
        (grep_ && !grep_->may_be_found_in(commit) && !contains_text(commit, "Record: "));
    return !lacks_text || !shows_all_changes(commit);
  }

  /// Compares the commit's tree with its parent's, at and below `path`.
  [[nodiscard]] Result<bool> any_change(const reader::HistoryCommit& commit, std::string_view path,
                                        const ChangePredicate& accepts) const {
    bool found = false;
    VXS_TRY(for_each_change(repository_, commit, path, [&](const reader::NodeChange& change) {
      found = accepts(change);
      return !found;
    }));
    return found;
  }

  [[nodiscard]] Result<bool> matches_content(const reader::HistoryCommit& commit,
                                             const reader::CommitRequests& listed) const {
    if (listed.requests.empty() && listed.complete && nodes.selects_all() && value_.empty())
      return listed.category == op_;
    if (const std::string_view event = commit.domain_event(); !event.empty()) {
      if (!value_.empty() || (op_ != Op::kNone && op_ != listed.category)) return false;
      const auto refusal = store::parse_refusal(event);
      return nodes.selects_domain(commit.message.domid(), commit.message.newest_seq()) ||
             (refusal && nodes.contains(refusal->path, commit.message.newest_seq()));
    }
    if (commit.is_failed_transaction() && op_ == Op::kNone && value_.empty() &&
        matches_attempt(commit))
      return true;
    if (read_budget_ != 0 && commit.message.transaction) {
      if (--read_budget_ == 0) reads_searched_from_ = commit.seq();
      if (matches_attempt(commit)) return true;
    }
    return matches_changes(commit, listed);
  }

  /// Whether a transaction accessed a selected node, or the selected VM ran it.
  [[nodiscard]] bool matches_attempt(const reader::HistoryCommit& commit) const {
    const auto is_selected = [&](std::string_view path) {
      return nodes.contains(path, commit.seq());
    };
    return nodes.selects_domain(commit.message.domid(), commit.seq()) ||
           std::ranges::any_of(reader::accessed_paths(commit), is_selected);
  }

  [[nodiscard]] Result<bool> matches_changes(const reader::HistoryCommit& commit,
                                             const reader::CommitRequests& listed) const {
    const Seq seq = commit.message.newest_seq();
    for (const reader::CommitRequest& request : listed.requests) {
      if (op_ != Op::kNone && request.op != op_) continue;
      if (nodes.contains(request.path, seq)) {
        if (contains_text(request.new_value, value_)) return true;
        const std::string whole = VXS_TRY(read_truncated_value(commit, request));
        if (contains_text(whole, value_)) return true;
      } else if (request.op == Op::kRm && value_.empty()) {
        const bool is_match = VXS_TRY(removes_descendant(commit, request.path));
        if (is_match) return true;
      }
    }
    if (!has_unlisted_changes(listed)) return false;
    const bool accepts_any_op =
        op_ == Op::kNone || (listed.requests.empty() && op_ == listed.category);
    return any_change(commit, nodes.root(), [&](const reader::NodeChange& change) {
      return (accepts_any_op || is_result_of(change, op_)) && nodes.contains(change.path, seq) &&
             may_have_changed(listed, change.path) &&
             protocol::escaped(change.new_value.value_or("")).find(value_) != std::string::npos;
    });
  }

  /// Returns the escaped value from the commit's tree if the message truncates it, otherwise "".
  [[nodiscard]] Result<std::string> read_truncated_value(
      const reader::HistoryCommit& commit, const reader::CommitRequest& request) const {
    if (!request.new_value.ends_with(store::kEllipsis)) return std::string();
    const reader::TreeView tree(repository_, commit.tree);
    const auto node = VXS_TRY(tree.find(request.path));
    if (!node) return std::string();
    return protocol::escaped(VXS_TRY(tree.value(*node)));
  }

  /// Whether `tree` has a selected node at or below `path`. Reads neither values nor permissions.
  [[nodiscard]] Result<bool> has_selected_node(const reader::TreeView& tree,
                                               const std::string& path, Seq seq) const {
    std::vector<std::pair<std::string, reader::HistoryNode>> pending;
    if (auto top = VXS_TRY(tree.find(path))) pending.emplace_back(path, *std::move(top));
    while (!pending.empty()) {
      const auto [parent, node] = std::move(pending.back());
      pending.pop_back();
      if (nodes.contains(parent, seq)) return true;
      if (node.kind != reader::HistoryNode::Kind::kDirectory) continue;
      auto children = VXS_TRY(tree.children(node));
      for (reader::HistoryChild& child : children)
        pending.emplace_back((parent == "/" ? "" : parent) + '/' + child.name,
                             std::move(child.node));
    }
    return false;
  }

  /// Whether the removal of `path` also removed a selected node.
  [[nodiscard]] Result<bool> removes_descendant(const reader::HistoryCommit& commit,
                                                const std::string& path) const {
    const Seq seq = commit.message.newest_seq();
    if (!nodes.may_contain_below(path)) return false;
    // No tree shows a node that was created and removed within one squashed commit.
    if (commit.enclosing_range && nodes.is_in_vm(path, seq)) return true;
    const std::string& deeper = path.size() > nodes.root().size() ? path : nodes.root();
    if (commit.parents.empty()) return false;
    const auto parent = VXS_TRY(reader::read_commit_head(repository_, commit.parents.front()));
    if (!VXS_TRY(has_selected_node({repository_, parent.tree}, deeper, seq))) return false;
    return any_change(commit, deeper, [&](const reader::NodeChange& change) {
      return change.removed && nodes.contains(change.path, seq);
    });
  }

  /// Searches the subject, and the path and new value of each changed node.
  [[nodiscard]] Result<bool> matches_grep(const reader::HistoryCommit& commit,
                                          const reader::CommitRequests& listed) const {
    const auto search = [this](const std::string& text) { return grep_->is_found_in(text); };
    if (search(commit.subject)) return true;
    for (const reader::CommitRequest& request : listed.requests) {
      const std::string& value = request.new_value;
      const bool is_quoted = value.size() >= 2 && value.starts_with('"') && value.ends_with('"');
      if (search(request.path) || search(is_quoted ? value.substr(1, value.size() - 2) : value))
        return true;
      const std::string whole = VXS_TRY(read_truncated_value(commit, request));
      if (!whole.empty() && search(whole)) return true;
    }
    if (!has_unlisted_changes(listed)) return false;
    return any_change(commit, "/", [&](const reader::NodeChange& change) {
      return may_have_changed(listed, change.path) &&
             (search(change.path) || search(protocol::escaped(change.new_value.value_or(""))));
    });
  }

  const reader::Repository& repository_;
  AuthorFilter author_;
  Op op_ = Op::kNone;
  std::string value_;
  std::optional<GrepPattern> grep_;
  mutable std::uint64_t read_budget_ = 0;  ///< in transactions
  mutable Seq reads_searched_from_ = 0;
};

Selection::Selection(std::shared_ptr<const Matcher> matcher) : matcher_(std::move(matcher)) {}

Result<Selection> Selection::create(const reader::Repository& repository,
                                    const SelectionOptions& options) {
  auto matcher = std::make_shared<Matcher>(repository);
  VXS_TRY(matcher->resolve(options));
  return Selection(std::move(matcher));
}

const reader::LogFilter& Selection::filter() const noexcept { return matcher_->filter; }

Result<bool> Selection::matches(const reader::HistoryCommit& commit) const {
  return matcher_->matches(commit);
}

bool Selection::contains(std::string_view path, Seq seq) const {
  return matcher_->nodes.contains(path, seq);
}

bool Selection::is_range_only() const noexcept { return matcher_->is_range_only(); }

bool Selection::has_subject() const noexcept { return matcher_->has_subject(); }

bool Selection::has_only_vms() const noexcept { return matcher_->has_only_vms(); }

bool Selection::is_watches_only() const noexcept {
  return matcher_->selects_watch_start.has_value();
}

bool Selection::has_start() const noexcept { return !matcher_->operands.since.empty(); }

std::string_view Selection::root() const noexcept { return matcher_->nodes.root(); }

std::string Selection::describe_empty(std::string_view noun) const {
  const Operands& operands = matcher_->operands;
  std::string text = fmt::format("no matching {}", noun);
  for (const auto& [name, device] : operands.vms) {
    if (parse_integer<DomId>(name)) text += " of dom" + name;
    if (!device.empty()) text += " for device '" + device + "'";
  }
  const auto glob = std::ranges::find_if(
      operands.paths, [](const std::string& path) { return path.find('*') != std::string::npos; });
  if (glob != operands.paths.end()) {
    text += " for '" + *glob + "'";
    if (!glob->ends_with("**")) text += " (append /** to include descendants)";
  } else if (root() != "/") {
    text += fmt::format(" under {}", root());
  }
  if (const auto time = filter().since_us) text += " since " + reader::format_local_time(*time);
  if (const auto time = filter().until_us) text += " until " + reader::format_local_time(*time);
  if (matcher_->is_reversed) return text + "; the range ends before it starts";
  for (const std::string& path : operands.paths) {
    if (path.find_first_of("/:@") == std::string::npos)
      text += ", and no VM or pin is named '" + path + "' (to search for text, use 'log --grep')";
    const std::size_t slash = path.find_first_of("/:@");
    if (slash != 0 && slash != std::string::npos && path[slash] == '/' &&
        parse_integer<DomId>(std::string_view(path).substr(slash + 1)))
      text += ", and no VM has the name and domid '" + path + "'";
  }
  if (operands.vms.empty()) return text;
  const Operands::Vm& last = operands.vms.back();
  const std::string& number = last.device.empty() ? last.name : last.device;
  if (parse_integer<Seq>(number)) text += fmt::format("; for those up to #{0}, use ..{0}", number);
  return text;
}

LogQuery Selection::query(std::string_view noun) const {
  LogQuery query{.filter = filter(), .no_matches = describe_empty(noun)};
  query.matches = std::bind_front(&Selection::matches, *this);
  query.contains = std::bind_front(&Selection::contains, *this);
  query.root = root();
  query.has_start = has_start();
  query.notes = std::bind_front(&Matcher::notes, matcher_);
  if (!matcher_->nodes.selects_all()) {
    query.may_contain = [matcher = matcher_](const store::CommitKey& key) {
      return matcher->nodes.may_match(key);
    };
  }
  return query;
}

LogQuery Selection::full_query(std::string_view noun) const {
  const bool only_watches = is_watches_only();
  LogQuery full = query(only_watches ? "watches" : noun);
  if (!matcher_->can_match_watches()) return full;
  full.matches_watch = std::bind_front(&Matcher::matches_watch, matcher_);
  full.only_watches = only_watches;
  if (!only_watches) full.filter.source = reader::LogSource::kAll;
  return full;
}

}  // namespace vxs::tools
