#include "protocol/path.hh"

#include <algorithm>
#include <array>
#include <charconv>
#include <cstdint>
#include <cstring>

namespace vxs::protocol {

namespace {

constexpr std::string_view kDomainPrefix = "/local/domain/";
constexpr std::size_t kMaxDomIdDigits = 5;

// Character classes. The values are chosen so that ANDing adjacent classes detects `//` and ORing
// all classes detects a forbidden byte.
enum : std::uint8_t { kPlain = 0, kSlash = 1, kForbidden = 2 };

constexpr std::array<std::uint8_t, 256> make_classes() {
  std::array<std::uint8_t, 256> classes{};
  classes.fill(kForbidden);
  for (unsigned char c = '0'; c <= '9'; ++c) classes[c] = kPlain;
  for (unsigned char c = 'A'; c <= 'Z'; ++c) classes[c] = kPlain;
  for (unsigned char c = 'a'; c <= 'z'; ++c) classes[c] = kPlain;
  for (const char c : {'-', '_', '@'}) classes[static_cast<unsigned char>(c)] = kPlain;
  classes['/'] = kSlash;
  return classes;
}
constexpr std::array<std::uint8_t, 256> kClasses = make_classes();

using ByteVector [[gnu::vector_size(16)]] = unsigned char;

/// Returns false if one of the 16 bytes after `before` is forbidden or completes a `//`.
bool has_valid_block(const char* before) noexcept {
  ByteVector previous;
  ByteVector bytes;
  std::memcpy(&previous, before, sizeof previous);
  std::memcpy(&bytes, before + 1, sizeof bytes);
  // In ASCII, '/' precedes '0', and '@' precedes 'A'.
  const auto allowed = (bytes - '/' <= '9' - '/') | (bytes - '@' <= 'Z' - '@') |
                       (bytes - 'a' <= 'z' - 'a') | (bytes == '-') | (bytes == '_');
  const auto bad = ~allowed | ((bytes == '/') & (previous == '/'));
  std::array<std::uint64_t, 2> words;
  std::memcpy(words.data(), &bad, sizeof words);
  return (words[0] | words[1]) == 0;
}

/// Returns false if `path` contains a forbidden byte (C1) or `//` (C2).
bool has_valid_bytes(std::string_view path) noexcept {
  if (path.size() > sizeof(ByteVector)) {
    const std::size_t last =
        path.size() - sizeof(ByteVector) - 1;  // may overlap the previous block
    for (std::size_t i = 0; i < last; i += sizeof(ByteVector)) {
      if (!has_valid_block(path.data() + i)) return false;
    }
    return has_valid_block(path.data() + last) &&
           kClasses[static_cast<unsigned char>(path.front())] != kForbidden;
  }
  unsigned bad = 0;
  unsigned previous = kPlain;
  for (const char c : path) {
    const unsigned current = kClasses[static_cast<unsigned char>(c)];
    bad |= (current & kForbidden) | (current & previous & kSlash);
    previous = current;
  }
  return bad == 0;
}

bool is_within_limit(std::string_view canonical, const PathContext& context) noexcept {
  if (context.is_privileged) return canonical.size() <= kPrivilegedPathLimit;
  // In the common case the whole path is within the limit, so the prefix need not be parsed.
  return canonical.size() <= context.guest_limit ||
         guest_path_length(canonical) <= context.guest_limit;
}

/// Like std::mismatch(), but fast for the long common prefixes that a guest can choose.
auto first_difference(std::string_view a, std::string_view b) noexcept {
  for (const std::size_t step : {256U, 16U}) {
    while (a.size() >= step && b.starts_with(a.substr(0, step))) {
      a.remove_prefix(step);
      b.remove_prefix(step);
    }
  }
  return std::mismatch(a.begin(), a.end(), b.begin(), b.end());
}

}  // namespace

std::size_t guest_path_length(std::string_view canonical) noexcept {
  if (!canonical.starts_with(kDomainPrefix)) return canonical.size();
  std::size_t digits = 0;
  std::size_t pos = kDomainPrefix.size();
  while (pos < canonical.size() && canonical[pos] >= '0' && canonical[pos] <= '9') {
    ++pos;
    ++digits;
  }
  const bool is_domain =
      digits >= 1 && digits <= kMaxDomIdDigits && pos < canonical.size() && canonical[pos] == '/';
  return is_domain ? canonical.size() - (pos + 1) : canonical.size();
}

void append_domain_path(DomId domid, std::string& out) {
  std::array<char, kMaxDomIdDigits> digits;
  const auto end = std::to_chars(digits.data(), digits.data() + digits.size(), domid).ptr;
  out.append(kDomainPrefix);
  out.append(digits.data(), end);
}

tl::expected<std::string_view, ErrorCode> canonicalize_path(std::string_view raw,
                                                            const PathContext& context,
                                                            std::string& scratch) {
  if (raw.empty() || (is_special(raw) && !context.allow_special)) {
    return tl::unexpected(ErrorCode::kInval);
  }
  std::string_view canonical = raw;
  if (raw.front() != '/' && !is_special(raw)) {
    // Reject an overlong relative path before copying it.
    if (raw.size() > kPrivilegedPathLimit) return tl::unexpected(ErrorCode::kInval);
    scratch.clear();
    append_domain_path(context.base_domid, scratch);
    scratch += '/';
    scratch += raw;
    canonical = scratch;
  }
  if (!is_within_limit(canonical, context)) return tl::unexpected(ErrorCode::kInval);
  // Checking `raw` is enough: the base is valid, and a relative path does not start with a slash.
  if (!has_valid_bytes(raw)) return tl::unexpected(ErrorCode::kInval);
  if (canonical.size() > 1 && canonical.back() == '/') return tl::unexpected(ErrorCode::kInval);
  return canonical;
}

std::string_view parent_path(std::string_view canonical) noexcept {
  const std::size_t slash = canonical.rfind('/');
  if (slash == std::string_view::npos) return is_special(canonical) ? "/" : std::string_view{};
  if (slash != 0) return canonical.substr(0, slash);
  return canonical.size() == 1 ? std::string_view{} : canonical.substr(0, 1);
}

bool precedes_in_tree(std::string_view a, std::string_view b) noexcept {
  const auto [in_a, in_b] = first_difference(a, b);
  if (in_a == a.end() || in_b == b.end()) return in_b != b.end();
  return *in_a == '/' || (*in_b != '/' && *in_a < *in_b);
}

std::string_view common_ancestor(std::string_view a, std::string_view b) noexcept {
  const auto [in_a, in_b] = first_difference(a, b);
  const std::string_view prefix = a.substr(0, static_cast<std::size_t>(in_a - a.begin()));
  if ((in_a == a.end() || *in_a == '/') && (in_b == b.end() || *in_b == '/')) return prefix;
  const std::size_t slash = prefix.rfind('/');
  if (slash == std::string_view::npos) return {};
  return prefix.substr(0, std::max<std::size_t>(slash, 1));
}

std::string_view base_name(std::string_view canonical) noexcept {
  return canonical.substr(canonical.rfind('/') + 1);  // npos + 1 == 0
}

}  // namespace vxs::protocol
