#include "store/history/writer/change_formatter.hh"

#include <utility>

#include "protocol/credentials.hh"
#include "protocol/escape.hh"
#include "store/history/format/meta_file.hh"
#include "store/history/format/subject.hh"

namespace vxs::store {
namespace {

constexpr std::size_t kMaxCachedValues = 4096;
constexpr std::size_t kHashDigits = 12;

}  // namespace

void ChangeFormatter::cache_formatted_value(const StoredValue& stored, std::string_view value) {
  if (stored.id.is_null()) return;
  if (recent_values_.size() >= kMaxCachedValues) {
    older_values_.swap(recent_values_);
    recent_values_.clear();
  }
  const auto [it, is_new] = recent_values_.try_emplace(stored.id);
  if (!is_new) return;
  // Equal values share a blob, so the text must be right for any path and any later rule.
  if (protocol::mask_credentials(value, protocol::kAllForms)) {
    recent_values_.erase(it);
  } else {
    it->second = format_value(value);
  }
}

const std::string* ChangeFormatter::find_cached(const ObjectId& id) const {
  for (const Values* values : {&recent_values_, &older_values_}) {
    if (const auto it = values->find(id); it != values->end()) return &it->second;
  }
  return nullptr;
}

Result<std::string> ChangeFormatter::format_stored_value(ShadowTree& tree, std::string_view path,
                                                         const StoredValue& stored) {
  if (stored.id.is_null()) return format_value({});
  const bool is_escaped = stored.mode == EntryMode::kEscaped;
  if (const std::string* cached = is_escaped ? nullptr : find_cached(stored.id)) return *cached;
  std::string text;
  VXS_TRY(tree.read_value(stored.id, text));
  if (text.ends_with('\n')) text.pop_back();
  if (is_escaped) {
    if (text == kRedacted || text == kOmitted) return text;
    text = protocol::unescape(text).value_or(text);
  } else {
    cache_formatted_value(stored, text);
  }
  // The value may have been stored before masking was enabled.
  return format_value(redaction_.mask(path, text).value_or(text));
}

Result<std::vector<FormattedChange>> ChangeFormatter::apply_all(ShadowTree& tree,
                                                                std::span<const Change> changes,
                                                                Seq seq, bool best_effort) {
  std::vector<FormattedChange> formatted;
  formatted.reserve(changes.size());
  for (const Change& change : changes) {
    const auto applied =
        VXS_TRY(best_effort ? tree.apply_leniently(change, seq) : tree.apply(change, seq));
    FormattedChange& entry = formatted.emplace_back();
    entry.kind = change.kind;
    entry.implicit = change.implicit;
    entry.parent_became_directory = applied.parent_became_directory;
    entry.path = change.path;
    if (change.kind == ChangeKind::kSetPerms) {
      if (change.perms) entry.value = format_permissions(change.perms->entries());
      continue;
    }
    if (change.kind == ChangeKind::kRemove) continue;
    if (redaction_.hides(change.path, change.value)) {
      entry.value = kRedacted;
      continue;
    }
    // The tree stores a value literally only if it needs no masking.
    const bool is_literal =
        !applied.new_value.id.is_null() && applied.new_value.mode == EntryMode::kFile;
    const auto masked = is_literal ? std::nullopt : redaction_.mask(change.path, change.value);
    if (is_literal) cache_formatted_value(applied.new_value, change.value);
    if (change.kind == ChangeKind::kWrite) {
      auto old_value = VXS_TRY(format_stored_value(tree, change.path, applied.old_value));
      // An empty value is never hidden, but the value that it replaces must be.
      if (change.value.empty() && old_value != format_value({}) &&
          redaction_.hides(change.path, old_value)) {
        old_value = kRedacted;
      }
      entry.value = std::move(old_value);
      entry.value += kValueArrow;
    }
    entry.value += format_value(masked ? *masked : change.value);
  }
  return formatted;
}

std::string ChangeFormatter::format_omitted_value(std::string_view path, std::string_view value) {
  if (value.empty()) return format_value(value);
  if (redaction_.hides(path, value)) return std::string(kRedacted);
  // Mask credentials before hashing. A hash of the unmasked value would allow a password to be
  // guessed offline.
  const auto masked = redaction_.mask(path, value);
  if (masked) value = *masked;
  const std::string blob = std::string(value) + '\n';
  return std::string(kOmitted) + ' ' + std::to_string(value.size()) + " bytes " +
         objects_.hasher().hash(ObjectType::kBlob, blob).hex().substr(0, kHashDigits);
}

}  // namespace vxs::store
