#include "tools/vxs/selection/author_filter.hh"

#include <algorithm>
#include <array>

#include "protocol/escape.hh"
#include "store/base/numbers.hh"
#include "store/base/text.hh"
#include "store/history/format/message_parts.hh"
#include "tools/vxs/commits/entry.hh"
#include "tools/vxs/selection/launcher_filter.hh"

namespace vxs::tools {
namespace {

constexpr std::string_view kKernelAuthor = "dom0 kernel";

/// Commands print a program's name with or without escapes. Returns the form in commit messages.
std::string canonical_command(std::string_view name) {
  return protocol::escaped(protocol::unescape(name).value_or(std::string(name)));
}

}  // namespace

AuthorName::Process AuthorName::Process::parse(std::string_view text) {
  Process process;
  const std::size_t at = text.rfind('@');
  if (at != std::string_view::npos && at != 0 && !text.ends_with(']')) {
    process.host = text.substr(at + 1);
    text = text.substr(0, at);
  }
  const std::size_t bracket = text.rfind('[');
  if (bracket != std::string_view::npos && text.ends_with(']') && bracket + 2 < text.size()) {
    process.pid = text.substr(bracket + 1, text.size() - bracket - 2);
    text = text.substr(0, bracket);
  }
  process.command = canonical_command(text);
  return process;
}

AuthorName::AuthorName(std::string_view text)
    : text_(canonical_command(text)), process_(Process::parse(text)) {
  if (text.ends_with(store::kEllipsis)) prefix_ = text.substr(0, text.rfind(store::kEllipsis));
  consume_prefix(text, "dom");
  if (const auto domid = parse_integer<DomId>(text)) vm_ = reader::DomainInstance{.domid = *domid};
}

Result<AuthorName> AuthorName::resolve(const reader::Repository& repository,
                                       std::string_view text) {
  AuthorName filter(text);
  if (filter.prefix_) filter.labels_ = std::make_shared<reader::VmLabels>(repository);
  if (filter.vm_ || filter.prefix_) return filter;
  const auto vm = find_vm(repository, text);
  if (vm) {
    filter.vm_ = *vm;
  } else if (vm.error().kind != Error::Kind::kNotFound) {
    // A program's name, such as "a/b" or "xl@host", need not be a valid VM argument.
    const bool is_syntax_error = vm.error().kind == Error::Kind::kInvalid &&
                                 text.find_first_of("/@#") != std::string_view::npos;
    if (!is_syntax_error) return tl::make_unexpected(vm.error());
  }
  const bool has_other_meaning = filter.vm_ || !filter.process_.pid.empty() ||
                                 text == kKernelAuthor || text == "daemon" || text == "unknown";
  filter.launcher_ = VXS_TRY(LauncherFilter::resolve(repository, filter.text_, has_other_meaning));
  return filter;
}

bool AuthorName::matches_process(std::string_view command, std::string_view pid,
                                 std::string_view host) const {
  const auto accepts = [](std::string_view wanted, std::string_view actual) {
    return wanted.empty() || wanted == actual;
  };
  return text_ == command || text_ == pid ||
         (accepts(process_.command, command) && accepts(process_.pid, pid) &&
          accepts(process_.host, host));
}

bool AuthorName::matches_domain(DomId domid, Seq seq) const {
  return vm_ && vm_->domid == domid && vm_->from_seq <= seq && seq <= vm_->to_seq;
}

bool AuthorName::matches(std::string_view client, DomId domid, Seq seq) const {
  if (matches_domain(domid, seq)) return true;
  if (prefix_) return client.starts_with(*prefix_);
  if (const auto label = reader::parse_vm_label(client); label && label->domid == domid) {
    const auto wanted = reader::parse_vm_label(text_).value_or(reader::NameAndDomid{text_, domid});
    return !vm_ && wanted.domid == domid && wanted.name == canonical_command(label->name);
  }
  const Process process = Process::parse(client);
  return matches_process(process.command, process.pid, process.host);
}

bool AuthorName::matches(const reader::HistoryCommit& commit) const {
  if (prefix_ && labels_) return commit_client(commit, *labels_).starts_with(*prefix_);
  const auto domid = commit.message.domid();
  if (!domid) {
    const bool is_unknown = !commit.message.domain && commit.source().is_ingested();
    return text_ == (is_unknown ? "unknown" : "daemon");
  }
  if (matches_domain(*domid, commit.seq())) return true;
  const store::ConnectionTrailer& connection = commit.message.connection;
  if (text_ == kKernelAuthor && *domid == 0 && connection.command().empty())
    return commit.domain_event().empty() || commit.event() == store::Op::kRefused;
  const auto is_selected = [&](std::string_view process) {
    return matches_process(store::process_field(process, "command"),
                           store::process_field(process, "pid"),
                           store::process_field(connection.peer, "host"));
  };
  return is_selected(connection.peer) ||
         is_selected(store::tool_caller(connection.command(), commit.started_by())) ||
         (launcher_ && launcher_->matches(commit));
}

bool AuthorName::matches(const store::WatchEvent& watch) const {
  const store::WatchClient& client = watch.client;
  if (matches_domain(client.domid, watch.seq)) return true;
  if (client.command.empty()) return client.domid == 0 && text_ == kKernelAuthor;
  const std::string pid = client.pid == 0 ? "" : std::to_string(client.pid);
  if (prefix_) return (client.command + '[' + pid + ']').starts_with(*prefix_);
  return matches_process(client.command, pid, client.host) || text_ == client.tool;
}

store::KeyPredicate AuthorName::index_predicate() const {
  if (prefix_ || text_ == "daemon" || text_ == "unknown" || (launcher_ && !launcher_->is_indexed()))
    return {};
  std::string domain = text_ == kKernelAuthor ? "0" : "";
  if (vm_) domain = std::to_string(vm_->domid);
  const std::array processes{
      "command=" + text_, "pid=" + text_,
      process_.pid.empty() ? "command=" + process_.command : "pid=" + process_.pid};
  return [domain, processes, launcher = launcher_](const store::CommitKey& key) {
    using enum store::CommitKey::Kind;
    return (key.kind == kDomain && key.text == domain) || (launcher && launcher->accepts(key)) ||
           (key.kind == kProcess && std::ranges::find(processes, key.text) != processes.end());
  };
}

Result<AuthorFilter> AuthorFilter::resolve(const reader::Repository& repository,
                                           const std::vector<std::string>& texts) {
  AuthorFilter filter;
  for (const std::string& text : texts)
    filter.names_.push_back(VXS_TRY(AuthorName::resolve(repository, text)));
  return filter;
}

store::KeyPredicate AuthorFilter::index_predicate() const {
  std::vector<store::KeyPredicate> predicates;
  for (const AuthorName& name : names_) {
    if (!predicates.emplace_back(name.index_predicate())) return {};
  }
  if (predicates.size() <= 1) return predicates.empty() ? nullptr : predicates.front();
  return [predicates](const store::CommitKey& key) {
    return std::ranges::any_of(predicates, [&](const auto& accepts) { return accepts(key); });
  };
}

}  // namespace vxs::tools
