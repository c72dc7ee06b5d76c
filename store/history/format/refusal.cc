#include "store/history/format/refusal.hh"

#include <algorithm>
#include <utility>

#include "protocol/escape.hh"
#include "store/base/numbers.hh"
#include "store/base/text.hh"
#include "store/history/format/commit_message.hh"
#include "store/history/format/op.hh"

namespace vxs::store {
namespace {

bool starts_like_path(std::string_view text) noexcept {
  return text.starts_with('/') || text.starts_with('@');
}

/// Appends `text` as a single word, which requires escaping spaces too.
void append_refusal_word(std::string& out, std::string_view text) {
  for (const char c : protocol::escaped(text.empty() ? "unknown" : text)) {
    if (c == ' ') {
      out += "\\x20";
    } else {
      out += c;
    }
  }
}

bool parse_refusal_word(std::string_view word, std::string& out) {
  auto text = protocol::unescape(word);
  if (!text || text->empty()) return false;
  out = std::move(*text);
  return true;
}

}  // namespace

std::string Refusal::stored_path() const {
  if (!is_omission()) return path;
  return std::string(path == "/" ? "" : path).append(kOmissionSuffix);
}

std::string format_refusal(const Refusal& refusal) {
  std::string text = format_domain_event(Op::kRefused) + ' ';
  append_refusal_word(text, refusal.request);
  if (starts_like_path(refusal.path)) append_refusal_word(text += ' ', refusal.stored_path());
  append_refusal_word(text += ' ', refusal.error);
  if (!refusal.quota.empty()) append_refusal_word(text += " quota=", refusal.quota);
  if (refusal.limit != 0) text += " limit=" + std::to_string(refusal.limit);
  append_repeat_count(text, refusal.count);
  return text;
}

std::string describe_ring_event(const Refusal& refusal) {
  if (refusal.error == kRingReconnected) return "ring reconnected";
  const std::string disabled = "ring disabled by the daemon after ";
  if (refusal.error == "E2BIG") return disabled + "a request of over 4096 bytes";
  return disabled + (refusal.error == "EINVAL" ? "invalid ring indices" : "a fatal error");
}

std::optional<Refusal> parse_refusal(std::string_view domain_event) {
  const DomainEvent event = DomainEvent::parse(domain_event);
  if (event.op != Op::kRefused) return std::nullopt;
  std::string_view text = event.detail;
  Refusal refusal;
  refusal.count = strip_repeat_count(text);
  if (refusal.count == 0 || !parse_refusal_word(consume_until(text, ' '), refusal.request) ||
      (starts_like_path(text) && !parse_refusal_word(consume_until(text, ' '), refusal.path)) ||
      !parse_refusal_word(consume_until(text, ' '), refusal.error)) {
    return std::nullopt;
  }
  if (refusal.is_omission() && refusal.path.ends_with(kOmissionSuffix)) {
    refusal.path.resize(std::max<std::size_t>(refusal.path.size() - kOmissionSuffix.size(), 1));
  }
  while (!text.empty()) {
    const auto field = split_once(consume_until(text, ' '), "=");
    if (!field) return std::nullopt;
    const auto [key, value] = *field;
    if (key == "quota" && !parse_refusal_word(value, refusal.quota)) return std::nullopt;
    if (key == "limit") {
      const auto limit = parse_integer<std::uint32_t>(value);
      if (!limit) return std::nullopt;
      refusal.limit = *limit;
    }
  }
  return refusal;
}

}  // namespace vxs::store
