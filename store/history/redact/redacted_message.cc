#include "store/history/redact/redacted_message.hh"

#include <optional>
#include <set>
#include <vector>

#include "protocol/credentials.hh"
#include "store/base/numbers.hh"
#include "store/base/text.hh"
#include "store/history/format/commit_message.hh"
#include "store/history/format/message_builder.hh"
#include "store/history/format/message_parts.hh"
#include "store/history/format/placeholders.hh"
#include "store/history/format/subject.hh"
#include "store/history/format/trailer.hh"

namespace vxs::store {
namespace {

constexpr std::string_view kEmptyValue = "\"\"";

/// Returns true if the subject might reveal the request's old or new value.
bool may_reveal(std::string_view subject, const RequestTrailer& request) {
  // Subjects show a Xenbus state by name ("backend to InitWait"), so searching for the value would
  // miss it.
  if (request.path.ends_with("/state")) return true;
  const auto contains = [subject](std::string_view value) {
    return !value.empty() && value != kEmptyValue && subject.find(value) != std::string_view::npos;
  };
  const auto values = split_once(request.value, kValueArrow);
  return values ? contains(values->first) || contains(values->second) : contains(request.value);
}

/// Returns the redacted form of a request's "3", "3→4" or "1→9 ×118", or nullopt if the request
/// contains no secret.
std::optional<std::string> redacted_value(const RequestTrailer& request,
                                          const Redaction& redaction) {
  const bool sets_value =
      request.kind() == ChangeKind::kWrite || request.kind() == ChangeKind::kCreate;
  if (!sets_value || request.value.empty() || request.value == kEmptyValue) return std::nullopt;
  if (redaction.hides(request.path, request.value)) return std::string(kRedacted);
  if (!redaction.masks(request.path)) return std::nullopt;
  const std::string_view values = request.values();
  std::string masked = protocol::mask_displayed_credentials(values);
  if (masked == values) return std::nullopt;
  return masked.append(request.value.substr(values.size()));
}

/// Returns `subject` with "dom5" in place of each "web1 (dom5)" whose name is hidden. Returns
/// nullopt if such a name is quoted, because it may then contain anything and has no certain start.
std::optional<std::string> without_hidden_vm_names(std::string_view subject,
                                                   const Redaction& redaction) {
  constexpr std::string_view kOpening = " (dom";
  std::string out;
  while (const auto parts = split_once(subject, kOpening)) {
    out += parts->first;
    subject = parts->second;
    std::string_view rest = subject;
    const auto domid = consume_integer<DomId>(rest);
    if (!domid || !consume_prefix(rest, ")") || !hides_vm_name(redaction, *domid)) {
      out += kOpening;
      continue;
    }
    const std::size_t start = out.rfind(' ') + 1;  // 0 if there is no space
    if (out.find('"', start) != std::string::npos) return std::nullopt;
    out.replace(start, std::string::npos, domain_name(*domid));
    subject = rest;
  }
  return out.append(subject);
}

}  // namespace

bool hides_vm_name(const Redaction& redaction, DomId domid) {
  return redaction.hides("/local/domain/" + std::to_string(domid) + "/name", "any");
}

std::string redacted_message(std::string_view message, const Redaction& redaction,
                             std::string_view branch) {
  // Values are replaced in the text, so that a corrupt or foreign message keeps all its lines.
  std::string redacted = replace_request_values(
      message, [&](const RequestTrailer& request) { return redacted_value(request, redaction); });

  // A merge repeats the subject of the transaction's commit, but does not list its requests.
  const std::string_view source = branch.empty() ? message : branch;
  const std::string_view subject = source.substr(0, source.find('\n'));
  std::vector<FormattedChange> changes;
  std::set<std::string_view> explicit_paths;
  bool subject_leaks = false;
  bool is_complete = true;
  for_each_request(source, [&](const RequestTrailer& request) {
    if (request.path.starts_with('/')) changes.emplace_back().path = request.path;
    if (request.is_listed() && !request.implicit) explicit_paths.insert(request.path);
    is_complete = is_complete && request.is_listed();
    subject_leaks =
        subject_leaks || (may_reveal(subject, request) && redacted_value(request, redaction));
  });
  // The subject of a change to a single node shows its last value, even if the list of requests
  // ends before that value.
  if (!is_complete && explicit_paths.size() <= 1 && !changes.empty() &&
      redaction.affects_subtree(changes.back().path)) {
    subject_leaks = true;
  }
  const std::string_view own_subject = message.substr(0, message.find('\n'));
  auto anonymous = without_hidden_vm_names(own_subject, redaction);
  if (!anonymous && is_domain_event_commit(message)) {
    anonymous = domain_event_subject({}, domid_trailer(message),
                                     find_trailer(message, TrailerKey::kDomainEvent));
  }
  if (subject_leaks || !anonymous) return with_summary_subject(redacted, changes);
  return redacted.replace(0, own_subject.size(), *anonymous);
}

}  // namespace vxs::store
