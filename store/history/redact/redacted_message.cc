#include "store/history/redact/redacted_message.hh"

#include <algorithm>
#include <vector>

#include "store/history/format/commit_message.hh"
#include "store/history/format/subject.hh"
#include "store/history/format/write_coalescer.hh"

namespace vxs::store {
namespace {

constexpr std::string_view kRequestTrailer = "Request: ";
constexpr std::string_view kValueSeparator = "→";

/// The fields of a request such as "write /a/b 3→4".
struct RequestFields {
  std::string_view verb, path, value;
};

RequestFields parse_request(std::string_view text) {
  const std::size_t path = std::min(text.find(' '), text.size());
  const std::size_t value = std::min(text.find(' ', path + 1), text.size());
  const std::size_t begin = std::min(path + 1, text.size());
  return {text.substr(0, path), text.substr(begin, value - std::min(value, begin)),
          text.substr(std::min(value + 1, text.size()))};
}

/// Returns true if the subject might reveal the request's old or new value.
bool may_reveal(std::string_view subject, const RequestFields& request) {
  // Subjects show a Xenbus state by name ("backend to InitWait"), so searching for the value would
  // miss it.
  if (request.path.ends_with("/state")) return true;
  const std::size_t arrow = request.value.find(kValueSeparator);
  const std::string_view old = request.value.substr(0, arrow);
  const auto contains = [subject](std::string_view value) {
    return !value.empty() && value != "\"\"" && subject.find(value) != std::string_view::npos;
  };
  return contains(old) || (arrow != std::string_view::npos &&
                           contains(request.value.substr(arrow + kValueSeparator.size())));
}

/// Returns the redacted form of a request's "3", "3→4" or "1→9 ×118".
std::string redacted_value(const RequestFields& request, const Redaction& redaction) {
  if (redaction.hides(request.path, request.value)) return std::string(kRedacted);
  if (!redaction.masks(request.path)) return std::string(request.value);
  std::string_view values = request.value;
  (void)strip_repeat_count(values);
  return protocol::mask_displayed_credentials(values).append(request.value.substr(values.size()));
}

/// Splits a message into its subject and body, and redacts the values in the body.
class MessageRedactor {
 public:
  MessageRedactor(std::string_view message, const Redaction& redaction)
      : subject_(message.substr(0, message.find('\n'))) {
    for (std::string_view body = message.substr(subject_.size()); !body.empty();) {
      const std::string_view line = body.substr(0, body.find('\n', 1));
      body.remove_prefix(line.size());
      add(line, redaction);  // `line` includes the preceding newline
    }
  }
  [[nodiscard]] bool subject_leaks() const noexcept { return subject_leaks_; }
  [[nodiscard]] std::string_view subject() const noexcept { return subject_; }
  [[nodiscard]] const std::string& body() const noexcept { return body_; }
  /// Returns a subject without values, such as "dom5: update 3 nodes under /tool".
  [[nodiscard]] std::string short_subject(std::string_view domain) const {
    MessageParts parts;
    parts.changes = changes_;
    const bool is_number = domain.find_first_not_of("0123456789") == std::string_view::npos;
    return (is_number ? "dom" : "") + std::string(domain) + ": update " + summarise_nodes(parts);
  }

 private:
  void add(std::string_view line, const Redaction& redaction) {
    const std::string_view text = line.substr(std::min<std::size_t>(1, line.size()));
    if (!text.starts_with(kRequestTrailer)) {
      body_ += line;
      return;
    }
    const RequestFields request = parse_request(text.substr(kRequestTrailer.size()));
    if (request.path.starts_with('/')) changes_.emplace_back().path = request.path;
    const bool has_value = (request.verb == "write" || request.verb.starts_with("create")) &&
                           !request.value.empty() && request.value != "\"\"";
    const std::string value = has_value ? redacted_value(request, redaction) : std::string();
    if (!has_value || (value == request.value && !redaction.hides(request.path, value))) {
      body_ += line;
      return;
    }
    subject_leaks_ |= may_reveal(subject_, request);
    body_.append("\n").append(kRequestTrailer).append(request.verb).append(" ");
    body_.append(request.path).append(" ").append(value);
  }

  std::string_view subject_;
  std::string body_;
  std::vector<FormattedChange> changes_;
  bool subject_leaks_ = false;
};

}  // namespace

std::string redacted_message(std::string_view message, const Redaction& redaction,
                             std::string_view branch) {
  const MessageRedactor redacted(message, redaction);
  const MessageRedactor source(branch.empty() ? message : branch, redaction);
  std::string subject(redacted.subject());
  if (source.subject_leaks()) {
    // Keep the prefix of a subject such as "merge transaction 7: web1 (dom1): write data/key 3→4".
    const bool in_transaction = subject.starts_with("merge transaction ") ||
                                subject.starts_with("conflict in transaction ");
    subject.resize(in_transaction ? std::min(subject.find(": ") + 2, subject.size()) : 0);
    subject += source.short_subject(text_trailer(message, "Domain"));
  }
  return subject + redacted.body();
}

}  // namespace vxs::store
