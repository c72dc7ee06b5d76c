#include "tools/vxs/log_match.hh"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>

#include "protocol/escape.hh"
#include "protocol/path_glob.hh"
#include "store/history/xen_path.hh"
#include "store/history_reader/requests.hh"
#include "store/history_reader/vm.hh"
#include "tools/vxs/entry.hh"
#include "tools/vxs/life_reader.hh"

namespace vxs::tools {
namespace {

using Kind = store::CommitKey::Kind;

constexpr std::string_view kCut = "…";  // Ends a value that the commit message truncates.

/// A numeric --by argument is a process ID, never a domid.
bool is_number(std::string_view text) {
  return text.find_first_not_of("0123456789") == std::string_view::npos;
}

/// Uses POSIX regular expressions because std::regex can overflow the stack on long values.
reader::ReadResult<std::shared_ptr<regex_t>> compile_grep(const LogOptions& options) {
  auto regex = std::make_unique<regex_t>();
  const int flags = REG_EXTENDED | REG_NOSUB | (options.ignore_case ? REG_ICASE : 0);
  if (const int error = regcomp(regex.get(), options.grep.c_str(), flags); error != 0) {
    std::array<char, 128> cause{};
    regerror(error, regex.get(), cause.data(), cause.size());
    return reader::bad_request(
        fmt::format("invalid regular expression '{}': {}", options.grep, cause.data()));
  }
  return std::shared_ptr<regex_t>(regex.release(), [](regex_t* compiled) {
    regfree(compiled);
    std::default_delete<regex_t>()(compiled);
  });
}

}  // namespace

reader::ReadResult<void> check_op(std::string_view op) {
  // Each valid value, and the words that users are likely to try instead.
  constexpr std::array<std::pair<std::string_view, std::string_view>, 12> kOps{{
      {"create", " add new mkdir created "},
      {"write", " set put update modify change "},
      {"rm", " delete deleted del remove removed unlink "},
      {"perms", " perm permissions chmod setperms set_perms "},
      {"introduced", " introduce start started "},
      {"shutdown", " crash crashed stop stopped reboot "},
      {"resumed", " resume "},
      {"uuid-changed", " uuid "},
      {"released", " release destroy destroyed "},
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
  return reader::bad_request(fmt::format("invalid operation '{}': expected one of {}{}", op,
                                         fmt::join(names, ", "), hint));
}

reader::ReadResult<LogMatch> LogMatch::make(const reader::Repository& repository,
                                            const LogOptions& options, std::vector<Place> places) {
  LogMatch match(repository);
  match.places_ = std::move(places);
  match.op_ = options.op;
  match.value_ = protocol::escaped(options.value);
  match.by_ = protocol::escaped(options.by);
  if (!options.grep.empty()) {
    auto grep = compile_grep(options);
    if (!grep) return tl::make_unexpected(grep.error());
    match.grep_ = *std::move(grep);
  }
  if (!options.vm.empty()) {
    const auto vm = find_vm(repository, options.vm);
    if (!vm) return tl::make_unexpected(vm.error());
    match.about_ = *vm;
  }
  if (options.by.empty() || is_number(options.by)) return match;
  // A bare name such as "xl" is not looked up among past VMs. To select a past VM, the user must
  // include its domid, as in "web1/7".
  const auto vm = find_vm(repository, options.by, reader::parse_vm_label(options.by).has_value());
  if (vm) {
    match.by_vm_ = *vm;
  } else if (vm.error().kind == reader::ReadError::Kind::kUnreadable) {
    return tl::make_unexpected(vm.error());
  }
  return match;  // Without a matching VM, --by is only a command name.
}

bool LogMatch::is_by(const reader::HistoryCommit& commit) const {
  if (by_.empty()) return true;
  const reader::CommitConnection connection = reader::connection_of(commit);
  const std::string_view caller =
      store::caller_of(connection.command, commit.trailer("Started-By"));
  const std::string_view key = is_number(by_) ? "pid" : "command";
  for (const std::string_view process : {std::string_view(connection.peer), caller}) {
    if (store::process_field(process, key) == by_) return true;
  }
  if (is_number(by_)) return false;
  return by_vm_ && connection.command.empty() && reader::domain_of(commit) == by_vm_->domid &&
         commit.seq() >= by_vm_->from && commit.seq() <= by_vm_->to;
}

reader::ReadResult<bool> LogMatch::is_about(const reader::HistoryCommit& commit) const {
  if (!about_) return true;
  const DomId domid = about_->domid;
  if (!commit.trailer("Domain-Event").empty()) return reader::domain_of(commit) == domid;
  const reader::CommitRequests said = reader::requests_of(commit);
  bool found = std::ranges::any_of(
      said.requests, [&](const auto& request) { return concerns(request.path, domid); });
  if (found || said.complete || commit.fold) return found;
  const auto done = commit_changes(*repository_, commit, "/", [&](const auto& change) {
    found = concerns(change.path, domid);
    return !found;
  });
  if (!done) return tl::make_unexpected(done.error());
  return found;
}

reader::ReadResult<bool> LogMatch::matches_grep(const reader::HistoryCommit& commit) const {
  if (!grep_) return true;
  const auto search = [this](const std::string& text) {
    return regexec(grep_.get(), text.c_str(), 0, nullptr, 0) == 0;
  };
  if (search(commit.subject)) return true;
  const reader::CommitRequests listed = reader::requests_of(commit);
  bool is_complete = listed.complete;
  for (const reader::CommitRequest& request : listed.requests) {
    const std::string& value = request.outcome;
    const bool is_quoted = value.size() >= 2 && value.starts_with('"') && value.ends_with('"');
    if (search(request.path) || search(is_quoted ? value.substr(1, value.size() - 2) : value)) {
      return true;
    }
    is_complete = is_complete && !value.ends_with(kCut);
  }
  if (is_complete || commit.fold) return false;
  bool found = false;
  const auto done = commit_changes(*repository_, commit, "/", [&](const auto& change) {
    found = search(change.path) || search(protocol::escaped(change.new_value.value_or("")));
    return !found;
  });
  if (!done) return tl::make_unexpected(done.error());
  return found;
}

bool LogMatch::may_be_about(const store::CommitKey& key) const {
  if (key.kind == Kind::kLife) return key.text == std::to_string(about_->domid);
  if (!key.is_node()) return false;
  // A subtree that was created or removed as a whole may have contained nodes of the VM, unless it
  // belongs to another VM.
  return concerns(key.text, about_->domid) ||
         (key.kind == Kind::kAll && store::parse_xen_path(key.text).domid.value_or(0) == 0);
}

bool LogMatch::may_be_op(const store::CommitKey& key) const {
  if (op_ == "write") return key.kind == Kind::kWritten || key.kind == Kind::kAll;
  if (op_ == "create" || op_ == "perms") return key.kind == Kind::kMade || key.kind == Kind::kAll;
  if (op_ == "rm") return key.kind == Kind::kAll;
  const bool is_life = op_ == "introduced" || op_ == "shutdown" || op_ == "resumed" ||
                       op_ == "uuid-changed" || op_ == "released";
  return !is_life || key.kind == Kind::kLife;
}

bool LogMatch::is_at(std::string_view path, Seq seq) const {
  return places_.empty() || std::ranges::any_of(places_, [&](const Place& place) {
           const std::string& wanted = place.path;
           if (seq < place.vm.from || seq > place.vm.to) return false;
           if (wanted.find('*') != std::string::npos)
             return protocol::path_glob_matches(wanted, path);
           return wanted == "/" || path == wanted ||
                  (path.starts_with(wanted) && path[wanted.size()] == '/');
         });
}

bool LogMatch::may_be_at(const store::CommitKey& key) const {
  return std::ranges::any_of(places_, [&](const Place& place) {
    const std::size_t star = place.path.find('*');
    if (star == std::string::npos) return store::may_touch(key, place.path);
    if (!key.is_node()) return false;
    if (protocol::path_glob_matches(place.path, key.text)) return true;
    // A subtree that was created or removed as a whole may have contained matching nodes.
    const bool is_above = place.path.find("**") != std::string::npos || key.text == "/" ||
                          std::ranges::count(key.text, '/') < std::ranges::count(place.path, '/');
    const std::string_view known = std::string_view(place.path).substr(0, star);
    return key.kind == Kind::kAll && is_above &&
           (key.text.starts_with(known) || known.starts_with(key.text));
  });
}

std::vector<store::KeyTest> LogMatch::keys() const {
  std::vector<store::KeyTest> keys;
  if (!places_.empty() || !op_.empty()) {
    keys.emplace_back([this](const store::CommitKey& key) {
      return may_be_op(key) && (places_.empty() || may_be_at(key));
    });
  }
  if (about_) keys.emplace_back([this](const auto& key) { return may_be_about(key); });
  if (store::is_key(value_)) {
    keys.emplace_back([this](const store::CommitKey& key) {
      return key.kind == Kind::kValue &&
             (key.text == kCut || key.text.find(value_) != std::string_view::npos);
    });
  }
  if (!by_.empty()) {
    keys.emplace_back(
        [process = (is_number(by_) ? "pid=" : "command=") + by_,
         domain = by_vm_ ? std::to_string(by_vm_->domid) : ""](const store::CommitKey& key) {
          return (key.kind == Kind::kProcess && key.text == process) ||
                 (key.kind == Kind::kDomain && key.text == domain);
        });
  }
  return keys;
}

reader::ReadResult<bool> LogMatch::matches(const reader::HistoryCommit& commit) const {
  if (!is_by(commit)) return false;
  if (const auto about = is_about(commit); !about || !*about) return about;
  if (const auto found = matches_grep(commit); !found || !*found) return found;
  if (op_.empty() && value_.empty() && places_.empty()) return true;
  const reader::CommitRequests said = reader::requests_of(commit);
  bool is_certain = said.complete;
  for (const reader::CommitRequest& request : said.requests) {
    const bool fits = (op_.empty() || request.op == op_) && is_at(request.path, commit.seq());
    if (fits && request.outcome.find(value_) != std::string::npos) return true;
    is_certain = is_certain && !(fits && request.outcome.ends_with(kCut));
  }
  if (said.requests.empty()) return value_.empty() && places_.empty() && said.summary == op_;
  if (is_certain || commit.fold) return false;
  bool found = false;
  const auto done =
      commit_changes(*repository_, commit, "/", [&](const reader::NodeChange& change) {
        const bool fits =
            (op_.empty() || change_op(change) == op_) && is_at(change.path, commit.seq());
        found = fits &&
                (value_.empty() || protocol::escaped(change.new_value.value_or("")).find(value_) !=
                                       std::string::npos);
        return !found;
      });
  if (!done) return tl::make_unexpected(done.error());
  return found;
}

}  // namespace vxs::tools
