#include "tools/vxs/log_match.hh"

#include <algorithm>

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

constexpr std::string_view kCut = "…";  // of a value that is longer than a commit shows

/// Only names, not domids: 812 is a process.
bool is_number(std::string_view text) {
  return text.find_first_not_of("0123456789") == std::string_view::npos;
}

}  // namespace

reader::ReadResult<LogMatch> LogMatch::make(const reader::Repository& repository,
                                            const LogOptions& options, std::vector<Place> places) {
  LogMatch match(repository);
  match.places_ = std::move(places);
  match.op_ = options.op;
  match.value_ = protocol::escaped(options.value);
  match.by_ = protocol::escaped(options.by);
  if (!options.vm.empty()) {
    const auto vm = find_vm(repository, options.vm);
    if (!vm) return tl::make_unexpected(vm.error());
    match.about_ = *vm;
  }
  if (options.by.empty() || is_number(options.by)) return match;
  // "xl" is no VM of the past: who means one says web1/7.
  const auto vm = find_vm(repository, options.by, reader::parse_vm_label(options.by).has_value());
  if (vm) {
    match.by_vm_ = *vm;
  } else if (vm.error().kind == reader::ReadError::Kind::kUnreadable) {
    return tl::make_unexpected(vm.error());
  }
  return match;  // else it is a command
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

bool LogMatch::may_be_about(const store::CommitKey& key) const {
  if (key.kind == Kind::kLife) return key.text == std::to_string(about_->domid);
  if (!key.is_node()) return false;
  // What came or went as a whole, and is no other VM's, may have had its nodes.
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
    // What came or went as a whole may have had such nodes below it.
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
