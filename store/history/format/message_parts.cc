#include "store/history/format/message_parts.hh"

#include <algorithm>

#include "protocol/escape.hh"
#include "store/history/format/op.hh"

namespace vxs::store {
namespace {

constexpr std::size_t kMaxFormattedValueBytes = 48;

bool is_plain(char c) noexcept {
  constexpr std::string_view kPunctuation = "_./:@%+,=-";
  return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') ||
         kPunctuation.find(c) != std::string_view::npos;
}

}  // namespace

std::string format_value(std::string_view value) {
  const std::string_view head = value.substr(0, kMaxFormattedValueBytes);
  std::string text;
  if (!value.empty() && std::ranges::all_of(head, is_plain)) {
    text = head;
  } else {
    text = '"' + protocol::escaped(head) + '"';
  }
  if (value.size() > kMaxFormattedValueBytes) text += kEllipsis;
  return text;
}

std::string_view after_arrow(std::string_view values) noexcept {
  const std::size_t arrow = values.rfind(kValueArrow);
  return arrow == std::string_view::npos ? values : values.substr(arrow + kValueArrow.size());
}

std::string_view change_verb(ChangeKind kind) noexcept {
  switch (kind) {
    case ChangeKind::kCreate:
      return kOps.name(Op::kCreate);
    case ChangeKind::kWrite:
      return kOps.name(Op::kWrite);
    case ChangeKind::kRemove:
      return kOps.name(Op::kRm);
    case ChangeKind::kSetPerms:
      break;
  }
  return kOps.name(Op::kPerms);
}

std::string format_vm_name(std::string_view name, bool is_formatted) {
  const std::size_t first_non_digit = name.find_first_not_of("0123456789", 3);
  const bool is_id =
      name.starts_with("dom") && name.size() > 3 && first_non_digit == std::string_view::npos;
  if (name.empty() || name == "\"\"" || is_id || name == "daemon" || name.starts_with('<'))
    return {};
  return is_formatted ? std::string(name) : format_value(name);
}

std::string_view validated_started_by(const Origin& origin) noexcept {
  const auto is_printable = [](char c) { return c >= ' ' && c <= '~'; };
  return std::ranges::all_of(origin.started_by, is_printable) ? origin.started_by
                                                              : std::string_view();
}

std::string sanitise_name(std::string_view text) {
  std::string out;
  for (const char c : text.substr(0, 255)) {
    const bool allowed =
        is_plain(c) && std::string_view("/:@%+,=").find(c) == std::string_view::npos;
    if (allowed) out += c;
  }
  return out;
}

}  // namespace vxs::store
