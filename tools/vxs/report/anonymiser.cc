#include "tools/vxs/report/anonymiser.hh"

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <cctype>

#include "protocol/credentials.hh"
#include "protocol/escape.hh"
#include "protocol/path.hh"
#include "store/base/numbers.hh"
#include "store/base/text.hh"
#include "store/history/format/git_path.hh"
#include "store/history/format/history_source.hh"
#include "store/history/format/placeholders.hh"
#include "store/xen/device.hh"
#include "store/xen/paths.hh"
#include "store/xen/uuid.hh"

namespace vxs::tools {
namespace {

constexpr std::uint32_t kMaxPublicDomid = 0x7fef, kMaxPublicErrno = 133, kMaxPublicIndex = 255;
constexpr std::uint32_t kMaxPublicSize = 16U << 20U;

/// Accepts only the shortest decimal form.
std::optional<std::uint32_t> public_number(std::string_view text, std::uint32_t max) {
  const auto number = parse_integer<std::uint32_t>(text);
  return number && *number <= max && std::to_string(*number) == text ? number : std::nullopt;
}

/// A guest can choose any number, so accept only small ones and those of disks.
bool is_public_device_id(std::string_view text) {
  constexpr std::uint32_t kMaxDisk = (1U << 28U) | 0xffffU;  // xen-vbd-interface(7)
  return public_number(text, kMaxPublicIndex) ||
         (public_number(text, kMaxDisk) && !xen::device_name("vbd", text).starts_with("vbd"));
}

bool is_node_name_character(char c) {
  return std::isalnum(static_cast<unsigned char>(c)) != 0 || c == '-' || c == '_' || c == '@';
}

/// Returns true if the mask in `text` has the position of a credential. A guest can write any
/// other.
bool has_masked_credential(std::string_view text) {
  const std::size_t mask = text.find(store::kRedacted);
  return mask != std::string_view::npos &&
         protocol::mask_credentials(
             std::string(text).replace(mask, store::kRedacted.size(), "secret12"),
             protocol::kAllForms);
}

bool imitates_placeholder(std::string_view text) {
  if (store::is_incomplete_value(text)) return !has_masked_credential(text);
  return consume_prefix(text, "withheld-") && parse_integer<std::size_t>(text);
}

}  // namespace

bool is_listed_word(std::string_view list, std::string_view word) noexcept {
  while (!list.empty()) {
    if (consume_until(list, ' ') == word) return true;
  }
  return false;
}

std::string unescaped_field(std::string_view text) {
  return protocol::unescape(text).value_or(std::string(text));
}

Anonymiser::Anonymiser(KeptData kept, store::Redaction secrets)
    : kept_(std::move(kept)), secrets_(std::move(secrets)), patterns_(1) {
  const auto add = [this](std::size_t index, std::string_view names) {
    for (const std::string_view name : split_nonempty(names, '/')) {
      index = patterns_[index].children.try_emplace(name, patterns_.size()).first->second;
      if (index == patterns_.size()) patterns_.emplace_back();
    }
    return index;
  };
  for (const xen::PublicNodes& row : xen::kPublicNodes) {
    for (const std::string_view directory : split_words(row.directories)) {
      const std::size_t parent = add(0, directory);
      for (const std::string_view names : split_words(row.keys)) {
        const std::size_t index = add(parent, names);
        patterns_[index].row = &row;
      }
    }
  }
}

bool Anonymiser::descend(const Pattern*& pattern, std::string_view name) const {
  if (pattern == nullptr) return false;
  const auto enter = [&](std::string_view child) {
    const auto found = pattern->children.find(child);
    if (found == pattern->children.end()) return false;
    pattern = &patterns_[found->second];
    return true;
  };
  if (!is_listed_word("DOMID CLASS ID ANY", name) && enter(name)) return true;
  const std::string stem(name.substr(0, name.find_last_not_of("0123456789") + 1));
  if (public_number(name.substr(stem.size()), kMaxPublicIndex) && enter(stem + '#')) return true;
  if (public_number(name, kMaxPublicDomid) && enter("DOMID")) return true;
  if (enter("CLASS"))
    return std::ranges::count(xen::kDeviceClasses, name, &xen::DeviceClass::backend) != 0;
  if (enter("ID")) return is_public_device_id(name);
  if (!enter("ANY")) pattern = nullptr;
  return false;
}

xen::PublicNodes Anonymiser::find_row(std::string_view node_path) const {
  const Pattern* pattern = consume_prefix(node_path, "/") ? patterns_.data() : nullptr;
  while (!node_path.empty()) descend(pattern, consume_until(node_path, '/'));
  return pattern != nullptr && pattern->row != nullptr ? *pattern->row : xen::PublicNodes{};
}

std::string Anonymiser::path(std::string_view original) {
  if (original.starts_with('@')) {
    std::string_view rest = original;
    const bool is_known =
        is_listed_word("@introduceDomain @releaseDomain", consume_until(rest, '/')) &&
        (rest.empty() || public_number(rest, kMaxPublicDomid));
    return is_known ? std::string(original) : '@' + node_name(original.substr(1), "@");
  }
  const Pattern* pattern = patterns_.data();
  if (!original.starts_with('/')) {
    for (const std::string_view name : split_nonempty(xen::kDom0Path, '/')) descend(pattern, name);
  }
  std::string result;
  std::size_t end = 0;
  for (const std::string_view name : split(original, '/')) {
    end += name.size();
    result += name.empty() || descend(pattern, name) ? std::string(name)
                                                     : node_name(name, original.substr(0, end));
    if (end++ < original.size()) result += '/';
  }
  return result;
}

std::string Anonymiser::node_name(std::string_view original, std::string_view node_path) {
  // Siblings must stay distinct even if they are the same UUID in upper and lower case.
  if (const auto handle = xen::parse_uuid(original);
      handle && xen::format_uuid(*handle) == original)
    return uuid(original);
  const bool is_kept = std::ranges::any_of(kept_.subtrees, [&](const std::string& subtree) {
    return protocol::is_within(node_path, subtree) || protocol::is_within(subtree, node_path);
  });
  if (is_kept && original.size() <= store::kMaxPlainName && !original.starts_with("node-"))
    return extra(original);
  std::string name = placeholder("node", original);
  const auto* const invalid = std::ranges::find_if_not(original, is_node_name_character);
  if (invalid != original.end())
    name += static_cast<unsigned char>(*invalid) < 0x80 ? *invalid : '?';
  return name;
}

std::string Anonymiser::value(std::string_view node_path, std::string_view original,
                              bool is_prefix) {
  if (original.empty()) return {};
  if (secrets_.hides(node_path, original)) return std::string(store::kRedacted);
  const xen::PublicNodes row = find_row(node_path);
  // Links and UUIDs must match the names of the nodes that they refer to.
  if (row.form == xen::PublicForm::kLink && original.starts_with('/') &&
      std::ranges::all_of(original, [](char c) { return c == '/' || is_node_name_character(c); }))
    return path(original);
  if (row.form != xen::PublicForm::kVmName && xen::is_uuid(original)) return uuid(original);
  const auto contains_node = [&](const std::string& subtree) {
    return protocol::is_within(node_path, subtree);
  };
  const bool is_kept = (kept_.errors && row.form == xen::PublicForm::kMessage) ||
                       std::ranges::any_of(kept_.subtrees, contains_node);
  // A truncated credential may be unrecognisable.
  if (is_kept && !is_prefix && !imitates_placeholder(original))
    return extra(
        protocol::mask_credentials(original, protocol::kAllForms).value_or(std::string(original)));
  auto kept = public_value(row, original);
  return kept ? *std::move(kept) : withheld(original);
}

std::optional<std::string> Anonymiser::public_value(const xen::PublicNodes& row,
                                                    std::string_view original) {
  const auto is_listed = [&](std::string_view word) { return is_listed_word(row.words, word); };
  switch (row.form) {
    case xen::PublicForm::kWord:
      if (is_listed(original)) return std::string(original);
      break;
    case xen::PublicForm::kWordList:
      if (std::ranges::all_of(split(original, ','), is_listed)) return std::string(original);
      break;
    case xen::PublicForm::kCount:
      if (public_number(original, kMaxPublicIndex)) return std::string(original);
      break;
    case xen::PublicForm::kSize:
      if (const auto size = public_number(original, kMaxPublicSize);
          size && std::popcount(*size) <= 1)
        return std::string(original);
      break;
    case xen::PublicForm::kDomid:
      if (public_number(original, kMaxPublicDomid)) return std::string(original);
      break;
    case xen::PublicForm::kVmName:
      return vm_name(original);
    case xen::PublicForm::kScript:
      // Arguments may follow the script's path.
      if (original.ends_with('/') || original.find(' ') != std::string_view::npos) break;
      return program(original.substr(original.rfind('/') + 1));
    case xen::PublicForm::kImage: {
      const std::string_view image = xen::disk_image(original);
      if (has_masked_credential(original)) break;
      return std::string(original.substr(0, original.size() - image.size())) +
             (image.empty() ? "" : withheld(image));
    }
    case xen::PublicForm::kMessage: {
      std::string_view text = original;
      const auto error = public_number(consume_until(text, ' '), kMaxPublicErrno);
      const std::string message = withheld(error ? text : original);
      withheld_errors_.insert(message);
      return error ? fmt::format("{} {}", *error, message) : message;
    }
    case xen::PublicForm::kLink:
    case xen::PublicForm::kWithheld:
      break;
  }
  return std::nullopt;
}

std::string Anonymiser::withheld(std::string_view original) {
  // Two masked values may differ although their texts are equal.
  if (has_masked_credential(original)) return std::string(store::kRedacted);
  return placeholder("withheld", original);
}

bool Anonymiser::has_withheld_error(std::string_view text) const {
  while (!text.empty()) {
    const std::string word(text.begin(), std::ranges::find_if_not(text, is_node_name_character));
    if (!word.empty() && withheld_errors_.contains(word)) return true;
    text.remove_prefix(std::max<std::size_t>(word.size(), 1));
  }
  return false;
}

std::string Anonymiser::vm_name(std::string_view original) {
  if (original.empty() || original == "Domain-0") return std::string(original);
  if (kept_.vm_names) return extra(original);
  std::string suffixes;
  for (const std::string_view suffix : {"-dm", "--incoming", "--migratedaway"}) {
    if (!original.ends_with(suffix)) continue;
    original.remove_suffix(suffix.size());
    suffixes.insert(0, suffix);
  }
  return placeholder("vm", original) + suffixes;
}

std::string Anonymiser::program(std::string_view original) {
  if (original.empty() || is_listed_word(xen::kPublicPrograms, original))
    return std::string(original);
  if (kept_.programs) return extra(original);
  std::string name = placeholder("program", original);
  for (const std::string_view prefix : split_words(xen::kPublicProgramPrefixes)) {
    if (original.starts_with(prefix)) return fmt::format("{}-{}", prefix, name);
  }
  return name;
}

std::string Anonymiser::command(std::string_view original, bool has_pid) {
  std::string_view connection = original;
  const bool is_from_log = !has_pid && consume_prefix(connection, store::kAnonymousCommandPrefix) &&
                           parse_integer<ConnectionId>(connection);
  return is_from_log ? std::string(original)
                     : protocol::escaped(program(unescaped_field(original)));
}

std::string Anonymiser::uuid(std::string_view original) {
  const auto handle = xen::parse_uuid(original);
  if (!handle) return {};
  return fmt::format("00000000-0000-0000-0000-{:012}",
                     *handle == xen::Handle{} ? 0 : number("uuid", xen::format_uuid(*handle)));
}

std::string Anonymiser::user(std::string_view original) {
  constexpr std::size_t kFirstUser = 9'000'000;
  if (original.empty() || original == "0") return std::string(original);
  return std::to_string(kFirstUser + number("user", original));
}

std::string Anonymiser::placeholder(const std::string& kind, std::string_view original) {
  return original.empty() ? "" : kind + '-' + std::to_string(number(kind, original));
}

std::size_t Anonymiser::number(const std::string& kind, std::string_view original) {
  auto& numbers = numbers_[kind];
  return numbers.try_emplace(std::string(original), numbers.size() + 1).first->second;
}

std::vector<std::pair<std::string, std::string>> Anonymiser::key(const std::string& kind) {
  std::vector<std::pair<std::string, std::string>> pairs(numbers_[kind].size());
  for (const auto& [original, position] : numbers_[kind])
    pairs[position - 1] = {placeholder(kind, original), original};
  return pairs;
}

}  // namespace vxs::tools
