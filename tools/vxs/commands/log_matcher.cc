#include "tools/vxs/commands/log_matcher.hh"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>

#include "protocol/escape.hh"
#include "protocol/path_glob.hh"
#include "store/base/numbers.hh"
#include "store/base/result.hh"
#include "store/history/format/refusal.hh"
#include "store/history/reader/requests.hh"
#include "store/history/reader/vm.hh"
#include "tools/vxs/commits/entry.hh"

namespace vxs::tools {
namespace {

using Kind = store::CommitKey::Kind;

/// Marks the end of a truncated value in a commit message.
constexpr std::string_view kTruncationMarker = "…";

/// A numeric --by argument is a process ID, never a domid.
bool is_number(std::string_view text) {
  return text.find_first_not_of("0123456789") == std::string_view::npos;
}

/// Returns the position of the "]" that ends the bracket expression at `start`, or npos.
std::size_t bracket_end(std::string_view pattern, std::size_t start) {
  // A "]" is literal in the first position.
  for (std::size_t i = start + (pattern.substr(start).starts_with("[^") ? 2 : 1), first = i;
       i < pattern.size(); ++i) {
    if (pattern[i] == ']' && i != first) return i;
    const std::string_view opening = pattern.substr(i, 2);
    if (opening != "[:" && opening != "[." && opening != "[=") continue;
    i = pattern.find(std::string{opening[1], ']'}, i + 2);
    if (i == std::string_view::npos) break;
    ++i;
  }
  return std::string_view::npos;
}

/// Returns the reason why `pattern` could crash or hang glibc's regular expression engine, or "".
/// Syntax errors are left to regcomp().
std::string check_complexity(std::string_view pattern) {
  constexpr std::size_t kMaxSize = 1000;
  constexpr std::size_t kMaxNesting = 20;
  if (pattern.size() > kMaxSize) return fmt::format("longer than {} bytes", kMaxSize);
  // regcomp() copies an atom for each repetition, so `size` counts the atoms after that expansion.
  std::size_t size = 0;
  std::size_t atom_start = 0;  // `size` before the last atom or group
  std::vector<std::size_t> group_starts;
  for (std::size_t i = 0; i < pattern.size(); ++i) {
    const char c = pattern[i];
    if (c == '(') {
      group_starts.push_back(atom_start = size++);
      if (group_starts.size() > kMaxNesting)
        return fmt::format("more than {} nested groups", kMaxNesting);
    } else if (c == ')' && !group_starts.empty()) {
      atom_start = group_starts.back();
      group_starts.pop_back();
    } else if (c == '+') {
      size += size - atom_start;
    } else if (c == '{') {
      const std::string_view bounds = pattern.substr(i, pattern.find('}', i) - i);
      // The last number is the largest: {N}, {N,} or {M,N}.
      const std::size_t last = bounds.find_last_of("{,", bounds.size() - 2) + 1;
      std::string_view digits = bounds.substr(last);
      const std::uint16_t count = consume_integer<std::uint16_t>(digits).value_or(1);
      size += (size - atom_start) * count;
      i += bounds.size();
    } else if (c == '*' || c == '?') {
      ++size;
    } else {
      atom_start = size++;
      if (c == '[') i = std::min(bracket_end(pattern, i), pattern.size());
      if (c == '\\' && ++i < pattern.size() && pattern[i] >= '1' && pattern[i] <= '9') {
        return "back-references are not supported";
      }
    }
    if (size > kMaxSize) return "too many repetitions";
  }
  return {};
}

/// Uses POSIX regular expressions because std::regex can overflow the stack on long values.
Result<std::shared_ptr<regex_t>> compile_grep(const LogMatcher::Criteria& criteria) {
  if (const std::string reason = check_complexity(criteria.grep); !reason.empty()) {
    return invalid("invalid regular expression for --grep: " + reason);
  }
  auto regex = std::make_unique<regex_t>();
  const int flags = REG_EXTENDED | REG_NOSUB | (criteria.ignore_case ? REG_ICASE : 0);
  if (const int error = regcomp(regex.get(), criteria.grep.c_str(), flags); error != 0) {
    std::array<char, 128> cause{};
    regerror(error, regex.get(), cause.data(), cause.size());
    return invalid(fmt::format("invalid regular expression '{}': {}", criteria.grep, cause.data()));
  }
  return std::shared_ptr<regex_t>(regex.release(), [](regex_t* compiled) {
    regfree(compiled);
    std::default_delete<regex_t>()(compiled);
  });
}

}  // namespace

Result<void> check_op(std::string_view op) {
  // Each valid value, and the words that users are likely to try instead.
  constexpr std::array<std::pair<std::string_view, std::string_view>, 13> kOps{{
      {"create", " add new mkdir created "},
      {"write", " set put update modify change "},
      {"rm", " delete deleted del remove removed unlink "},
      {"perms", " perm permissions chmod setperms set_perms "},
      {"introduced", " introduce start started "},
      {"shutdown", " crash crashed stop stopped reboot "},
      {"resumed", " resume "},
      {"uuid-changed", " uuid "},
      {"released", " release destroy destroyed "},
      {"refused", " refuse refusal denied rejected error quota "},
      {"snapshot", ""},
      {"gap", ""},
      {"split", ""},
  }};
  if (op.empty()) return {};
  std::vector<std::string_view> names;
  std::string hint;
  for (const auto& [name, synonyms] : kOps) {
    if (name == op) return {};
    names.push_back(name);
    if (synonyms.find(fmt::format(" {} ", op)) != std::string_view::npos) {
      hint = fmt::format("; did you mean '{}'?", name);
    }
  }
  return invalid(fmt::format("invalid operation '{}': expected one of {}{}", op,
                             fmt::join(names, ", "), hint));
}

Result<LogMatcher> LogMatcher::create(const reader::Repository& repository,
                                      const Criteria& criteria, std::vector<ResolvedPath> paths) {
  LogMatcher matcher(repository);
  matcher.paths_ = std::move(paths);
  matcher.op_ = criteria.op;
  matcher.value_ = protocol::escaped(criteria.value);
  matcher.by_ = protocol::escaped(criteria.by);
  if (!criteria.grep.empty()) {
    matcher.grep_ = VXS_TRY(compile_grep(criteria));
  }
  if (!criteria.vm.empty()) {
    const auto vm = VXS_TRY(find_vm(repository, criteria.vm));
    const auto head = VXS_TRY(repository.main_head());
    matcher.vm_nodes_ = VXS_TRY(reader::VmNodes::find(repository, head, vm));
    matcher.selected_vm_ = {vm.domid, vm.from_seq, matcher.vm_nodes_->last_seq()};
  }
  if (criteria.by.empty() || is_number(criteria.by)) return matcher;
  // A bare name such as "xl" is not looked up among past VMs. To select a past VM, the user must
  // include its domid, as in "web1/7".
  const auto vm = find_vm(repository, criteria.by, reader::parse_vm_label(criteria.by).has_value());
  if (vm) {
    matcher.by_vm_ = *vm;
  } else if (vm.error().kind == Error::Kind::kIo) {
    return tl::make_unexpected(vm.error());
  }
  return matcher;  // Without a matching VM, --by is only a command name.
}

bool LogMatcher::matches_author(const reader::HistoryCommit& commit) const {
  if (by_.empty()) return true;
  const reader::CommitConnection connection = reader::connection_of(commit);
  const std::string_view caller = store::tool_caller(connection.command, commit.started_by());
  const std::string_view key = is_number(by_) ? "pid" : "command";
  for (const std::string_view process : {std::string_view(connection.peer), caller}) {
    if (store::process_field(process, key) == by_) return true;
  }
  if (is_number(by_)) return false;
  return by_vm_ && connection.command.empty() && reader::domain_of(commit) == by_vm_->domid &&
         commit.seq() >= by_vm_->from_seq && commit.seq() <= by_vm_->to_seq;
}

Result<bool> LogMatcher::matches_vm(const reader::HistoryCommit& commit) const {
  if (!selected_vm_) return true;
  const Seq seq = commit.message.newest_seq();
  if (const std::string_view event = commit.domain_event(); !event.empty()) {
    // A request of another domain, such as a driver domain, may have been for one of the VM's
    // nodes.
    const auto refusal = store::parse_refusal(event);
    return reader::domain_of(commit) == selected_vm_->domid ||
           (refusal && vm_nodes_->contains(refusal->path, seq));
  }
  const reader::CommitRequests commit_requests = reader::parse_requests(commit);
  bool found = std::ranges::any_of(commit_requests.requests, [&](const auto& request) {
    return vm_nodes_->contains(request.path, seq);
  });
  if (found || commit_requests.complete || commit.enclosing_range) return found;
  const auto result = for_each_change(*repository_, commit, "/", [&](const auto& change) {
    found = vm_nodes_->contains(change.path, seq);
    return !found;
  });
  VXS_TRY(result);
  return found;
}

Result<bool> LogMatcher::matches_grep(const reader::HistoryCommit& commit) const {
  if (!grep_) return true;
  const auto search = [this](const std::string& text) {
    return regexec(grep_.get(), text.c_str(), 0, nullptr, 0) == 0;
  };
  if (search(commit.subject)) return true;
  const reader::CommitRequests commit_requests = reader::parse_requests(commit);
  bool is_complete = commit_requests.complete;
  for (const reader::CommitRequest& request : commit_requests.requests) {
    const std::string& value = request.new_value;
    const bool is_quoted = value.size() >= 2 && value.starts_with('"') && value.ends_with('"');
    if (search(request.path) || search(is_quoted ? value.substr(1, value.size() - 2) : value)) {
      return true;
    }
    is_complete = is_complete && !value.ends_with(kTruncationMarker);
  }
  if (is_complete || commit.enclosing_range) return false;
  bool found = false;
  const auto result = for_each_change(*repository_, commit, "/", [&](const auto& change) {
    found = search(change.path) || search(protocol::escaped(change.new_value.value_or("")));
    return !found;
  });
  VXS_TRY(result);
  return found;
}

bool LogMatcher::key_may_match_vm(const store::CommitKey& key) const {
  if (key.kind == Kind::kDomainEvent) return key.text == std::to_string(selected_vm_->domid);
  if (!key.is_node() && key.kind != Kind::kRefusedPath) return false;
  // A subtree that was created or removed as a whole may have contained nodes of the VM, unless it
  // belongs to another VM.
  return vm_nodes_->ever_contains(key.text) ||
         (key.kind == Kind::kSubtree && reader::VmNodes::may_be_shared_ancestor(key.text));
}

bool LogMatcher::key_may_match_op(const store::CommitKey& key) const {
  if (op_ == "write") return key.kind == Kind::kNodeWritten || key.kind == Kind::kSubtree;
  if (op_ == "create" || op_ == "perms")
    return key.kind == Kind::kNodeCreated || key.kind == Kind::kSubtree;
  if (op_ == "rm") return key.kind == Kind::kSubtree;
  const bool is_domain_event = op_ == "introduced" || op_ == "shutdown" || op_ == "resumed" ||
                               op_ == "uuid-changed" || op_ == "released" || op_ == "refused";
  return !is_domain_event || key.kind == Kind::kDomainEvent;
}

bool LogMatcher::matches_path(std::string_view path, Seq seq) const {
  return paths_.empty() || std::ranges::any_of(paths_, [&](const ResolvedPath& resolved) {
           const std::string& pattern = resolved.path;
           if (seq < resolved.vm.from_seq || seq > resolved.vm.to_seq) return false;
           if (pattern.find('*') != std::string::npos)
             return protocol::path_glob_matches(pattern, path);
           return pattern == "/" || path == pattern ||
                  (path.starts_with(pattern) && path[pattern.size()] == '/');
         });
}

bool LogMatcher::key_may_match_path(const store::CommitKey& key) const {
  return std::ranges::any_of(paths_, [&](const ResolvedPath& resolved) {
    const std::size_t star = resolved.path.find('*');
    if (star == std::string::npos) return store::may_touch(key, resolved.path);
    if (!key.is_node()) return false;
    if (protocol::path_glob_matches(resolved.path, key.text)) return true;
    // A subtree that was created or removed as a whole may have contained matching nodes.
    const bool may_be_ancestor =
        resolved.path.find("**") != std::string::npos || key.text == "/" ||
        std::ranges::count(key.text, '/') < std::ranges::count(resolved.path, '/');
    const std::string_view literal_prefix = std::string_view(resolved.path).substr(0, star);
    return key.kind == Kind::kSubtree && may_be_ancestor &&
           (key.text.starts_with(literal_prefix) || literal_prefix.starts_with(key.text));
  });
}

std::vector<store::KeyPredicate> LogMatcher::index_predicates() const {
  std::vector<store::KeyPredicate> predicates;
  if (!paths_.empty() || !op_.empty()) {
    predicates.emplace_back([this](const store::CommitKey& key) {
      return key_may_match_op(key) && (paths_.empty() || key_may_match_path(key));
    });
  }
  if (selected_vm_)
    predicates.emplace_back([this](const auto& key) { return key_may_match_vm(key); });
  if (store::is_indexed_value(value_)) {
    predicates.emplace_back([this](const store::CommitKey& key) {
      return key.kind == Kind::kValue &&
             (key.text == kTruncationMarker || key.text.find(value_) != std::string_view::npos);
    });
  }
  if (!by_.empty()) {
    predicates.emplace_back(
        [process = (is_number(by_) ? "pid=" : "command=") + by_,
         domain = by_vm_ ? std::to_string(by_vm_->domid) : ""](const store::CommitKey& key) {
          return (key.kind == Kind::kProcess && key.text == process) ||
                 (key.kind == Kind::kDomain && key.text == domain);
        });
  }
  return predicates;
}

Result<bool> LogMatcher::matches(const reader::HistoryCommit& commit) const {
  if (!matches_author(commit)) return false;
  if (auto affects_vm = matches_vm(commit); !affects_vm || !*affects_vm) return affects_vm;
  if (auto found = matches_grep(commit); !found || !*found) return found;
  if (op_.empty() && value_.empty() && paths_.empty()) return true;
  const reader::CommitRequests commit_requests = reader::parse_requests(commit);
  bool is_conclusive = commit_requests.complete;
  for (const reader::CommitRequest& request : commit_requests.requests) {
    const bool is_candidate =
        (op_.empty() || request.op == op_) && matches_path(request.path, commit.seq());
    if (is_candidate && request.new_value.find(value_) != std::string::npos) return true;
    is_conclusive =
        is_conclusive && !(is_candidate && request.new_value.ends_with(kTruncationMarker));
  }
  if (commit_requests.requests.empty())
    return value_.empty() && paths_.empty() && commit_requests.category == op_;
  if (is_conclusive || commit.enclosing_range) return false;
  bool found = false;
  const auto result =
      for_each_change(*repository_, commit, "/", [&](const reader::NodeChange& change) {
        const bool is_candidate =
            (op_.empty() || change_op(change) == op_) && matches_path(change.path, commit.seq());
        found = is_candidate &&
                (value_.empty() || protocol::escaped(change.new_value.value_or("")).find(value_) !=
                                       std::string::npos);
        return !found;
      });
  VXS_TRY(result);
  return found;
}

}  // namespace vxs::tools
