#include "store/history/redact/redacted_message.hh"

#include <optional>
#include <vector>

#include "protocol/credentials.hh"
#include "store/base/text.hh"
#include "store/history/format/commit_message.hh"
#include "store/history/format/message_builder.hh"
#include "store/history/format/message_parts.hh"
#include "store/history/format/placeholders.hh"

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

}  // namespace

std::string redacted_message(std::string_view message, const Redaction& redaction,
                             std::string_view branch) {
  // Values are replaced in the text, so that a corrupt or foreign message keeps all its lines.
  std::string redacted = replace_request_values(
      message, [&](const RequestTrailer& request) { return redacted_value(request, redaction); });

  // A merge repeats the subject of the transaction's commit, but does not list its requests.
  const std::string_view source = branch.empty() ? message : branch;
  const std::string_view subject = source.substr(0, source.find('\n'));
  std::vector<FormattedChange> changes;
  bool subject_leaks = false;
  for_each_request(source, [&](const RequestTrailer& request) {
    if (request.path.starts_with('/')) changes.emplace_back().path = request.path;
    subject_leaks =
        subject_leaks || (may_reveal(subject, request) && redacted_value(request, redaction));
  });
  return subject_leaks ? with_summary_subject(redacted, changes) : redacted;
}

}  // namespace vxs::store
