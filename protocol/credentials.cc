#include "protocol/credentials.hh"

#include <algorithm>
#include <array>
#include <cstddef>
#include <utility>
#include <vector>

#include "protocol/credential_forms.hh"
#include "protocol/credential_text.hh"
#include "protocol/credential_words.hh"
#include "protocol/escape.hh"

namespace vxs::protocol {
namespace credentials {
namespace {

/// Disk formats and protocols, which are not user names: "aio:rbd:image@snapshot".
constexpr std::array<std::string_view, 25> kDiskPrefixes{
    "aio", "raw",   "qcow",      "qcow2", "qed",  "vhd",      "vhdx", "vpc",     "vmdk",
    "vdi", "luks",  "parallels", "phy",   "file", "json",     "tap2", "tapdisk", "tap",
    "rbd", "iscsi", "nbd",       "enbd",  "drbd", "sheepdog", "unix"};

/// Finds the credentials in a disk target, or in text that quotes one.
class DiskScanner : private Text {
 public:
  /// `is_truncated`: the text is only the beginning of a value.
  DiskScanner(std::string_view text, bool is_truncated) : Text(text), is_truncated_(is_truncated) {}

  /// Returns the credentials, sorted by start offset. They may overlap, because the two passes are
  /// independent: a parsing mistake in one pass must not hide a credential from the other.
  std::vector<Span> scan() {
    find_named_values();
    const std::size_t named = spans_.size();
    if (is_truncated_ || text_.find('@') != kNone) find_user_info();
    merge_spans(spans_, named);
    return std::move(spans_);
  }

 private:
  /// The syntax that precedes a position within its word.
  struct Syntax {
    bool in_list = false;       ///< after "name=" or '{', where a comma may start the next item
    bool in_disk = false;       ///< after one of kDiskPrefixes
    bool in_authority = false;  ///< between "//" and the path of a URL
    bool in_path = false;
  };

  void find_named_values() {
    for (std::size_t begin = 0; begin < text_.size();) {
      const std::size_t end = end_of_name(begin);
      const auto span = end > begin ? named_value(begin, end) : std::nullopt;
      if (span && span->end > span->begin) spans_.push_back(*span);
      begin = span ? span->end : end + 1;
    }
  }

  /// True for the "on" of QEMU's "-vnc :0,password=on,to=99".
  [[nodiscard]] bool is_switch(std::size_t i) const noexcept {
    const std::size_t end = end_of_name(i);
    const std::string_view word = text_.substr(i, end - i);
    return (word == "on" || word == "off") && (end == text_.size() || is_one_of(at(end), ", "));
  }

  /// Matches `name=value` and `"name": "value"`.
  std::optional<Span> named_value(std::size_t begin, std::size_t end) {
    const std::string_view name = text_.substr(begin, end - begin);
    // QEMU: -object secret,id=sec0,data=SECRET
    has_secret_object_ |= name == "secret";
    const auto is_credential = [&] {
      // In escaped text, the first letter may belong to "\n" or "\t".
      return denotes_credential(name, NameUse::kDiskOption) ||
             (has_secret_object_ && name == "data") ||
             (before(begin) == '\\' && denotes_credential(name.substr(1), NameUse::kDiskOption));
    };
    if (at(end) == '=') {
      if (!is_credential() || is_switch(end + 1)) return std::nullopt;
      // A Ceph key is base64, so a colon ends it. For other names, the colon before the name may
      // instead belong to libxl's format prefix, so it does not identify the syntax.
      const bool is_ceph_key = before(begin) == ':' && name == "key";
      const std::string_view terminators = is_ceph_key ? ": \"" : terminators_after(before(begin));
      return Span{end + 1, end_of_option(end + 1, terminators, false)};
    }
    const std::size_t quote = skip(end, "\\");
    if (!is_quote(at(quote))) return std::nullopt;
    const std::size_t colon = skip(quote + 1, " \t\n");
    if (at(colon) != ':' || !is_credential()) return std::nullopt;
    return quoted(skip(colon + 1, " \t\n"));
  }

  /// Treats every ':' and '%' before an '@' as the start of a password, unless the preceding syntax
  /// gives it another meaning. In HTTP URLs the user name is masked too, because it may be a token.
  void find_user_info() {
    Syntax syntax;
    for (std::size_t i = 0; i < text_.size(); ++i) {
      const char c = text_[i];
      std::optional<Span> span;
      if (c == '/' && at(i + 1) == '/') {
        syntax = {.in_list = syntax.in_list, .in_authority = true};
        if (follows_http(i)) span = http_user_info(i + 2, syntax);
        ++i;
      } else if (c == '/') {
        syntax.in_path |= syntax.in_disk || syntax.in_authority || !is_name_char(before(i));
        syntax.in_authority = false;
      } else if (c == '[') {
        const std::size_t end = skip(i + 1, "0123456789abcdefABCDEF:.\\");
        if (at(end) == ']') i = end;  // an IPv6 address
      } else if (c == ':' && !syntax.in_authority &&
                 std::ranges::find(kDiskPrefixes, name_before(i)) != kDiskPrefixes.end()) {
        syntax.in_disk = true;
      } else if (c == ':' || c == '%') {
        // libiscsi does not decode the password, so in a URL it may contain anything but '@'.
        if (starts_password(i, syntax)) span = span_before_host(i + 1, syntax, syntax.in_authority);
      } else if (c == ' ') {
        syntax = {};
      } else if (!is_name_char(c)) {
        syntax.in_list |= c == '=' || c == '{';
        syntax.in_disk &= c != ',' && !is_quote(c);
        syntax.in_path &= c == '@' || c == '+';
        syntax.in_authority &= c != '?';
      }
      if (!span) continue;
      if (span->end > span->begin) spans_.push_back(*span);
      i = span->end;
    }
  }

  /// Returns the user info of the HTTP authority that begins at `begin`. "host:8080/a@b" counts,
  /// because it cannot be distinguished from a password that starts with digits and a slash.
  std::optional<Span> http_user_info(std::size_t begin, const Syntax& syntax) {
    const std::size_t end = text_.find_first_of(":%@/?[ ", begin);
    if (is_one_of(at(end), "/?[ ")) return std::nullopt;
    return span_before_host(begin, syntax, end != kNone && !is_port(end));
  }

  /// True if the ':' or '%' at `i` may separate a user from a password.
  [[nodiscard]] bool starts_password(std::size_t i, const Syntax& syntax) const noexcept {
    if (syntax.in_authority) return !is_port(i);
    if (syntax.in_path || is_one_of(before(i), " :=\"'\\") || text_.substr(i).starts_with("://") ||
        is_pci_address(i + 1)) {
      return false;
    }
    return !syntax.in_disk || !(at(i + 1) == '/' || is_option(i + 1) || is_port(i));
  }

  /// True for the ":10809" of "nbd://host:10809/a@b" and "nbd:host:10809:exportname=a@b".
  [[nodiscard]] bool is_port(std::size_t colon) const noexcept {
    const std::size_t end = skip(colon + 1, "0123456789");
    const std::size_t digits = end - colon - 1;
    return at(colon) == ':' && digits >= 2 && digits <= 5 &&
           (is_one_of(at(end), "/? ") || (at(end) == ':' && is_option(end + 1)));
  }

  /// True for the "03:00.0" and the "00.0" of "0000:03:00.0@7", where '@' selects the guest's slot.
  [[nodiscard]] bool is_pci_address(std::size_t i) const noexcept {
    const auto is_byte = [this](std::size_t j) {
      return is_hex_digit(at(j)) && is_hex_digit(at(j + 1));
    };
    if (is_byte(i) && at(i + 2) == ':') i += 3;
    return is_byte(i) && at(i + 2) == '.' && is_one_of(at(i + 3), "01234567*") &&
           is_one_of(at(i + 4), "@,");
  }

  std::size_t end_of_word(std::size_t from, const Syntax& syntax) {
    if (!syntax.in_list) return spaces_.from(from, [this](std::size_t i) { return at(i) == ' '; });
    return item_ends_.from(from, [this](std::size_t i) {
      return at(i) == ' ' ||
             (at(i) == ',' && (is_option(i + 1) || is_quote(at(skip(i + 1, "\\")))));
    });
  }

  /// Returns the text from `begin` to the '@' before the host. Returns nullopt if there is no such
  /// '@', unless truncation may have removed it.
  std::optional<Span> span_before_host(std::size_t begin, const Syntax& syntax,
                                       bool may_span_words) {
    const std::size_t limit = may_span_words ? text_.size() : end_of_word(begin, syntax);
    std::size_t end = at_signs_.from(begin, [this](std::size_t i) { return at(i) == '@'; });
    if (end >= limit) {
      if (is_truncated_ && limit == text_.size()) return Span{begin, limit};
      return std::nullopt;
    }
    // Lenient parsers accept an '@' in the password, so the host follows the last '@' before the
    // query string.
    std::size_t i = end;
    for (const std::size_t last = end_of_word(end, syntax);
         i < last && !(at(i) == '?' && is_option(i + 1)); ++i) {
      if (text_[i] == '@') end = i;
    }
    return Span{begin, is_truncated_ && i == text_.size() ? i : end};
  }

  bool is_truncated_;
  bool has_secret_object_ = false;
  ForwardSearch at_signs_{text_.size()};
  ForwardSearch spaces_{text_.size()};
  ForwardSearch item_ends_{text_.size()};
  std::vector<Span> spans_;
};

std::string masked(std::string_view text, CredentialForms forms, bool is_truncated) {
  std::vector<Span> spans;
  if (forms.disk) spans = DiskScanner(text, is_truncated).scan();
  if (forms.general) find_general_credentials(text, is_truncated, spans);
  std::string out;
  std::size_t done = 0;
  for (const Span& span : spans) {
    // Truncation may have cut a mask.
    if (is_truncated && kMask.starts_with(text.substr(span.begin))) break;
    if (span.begin >= done) out.append(text.substr(done, span.begin - done)).append(kMask);
    done = std::max(done, span.end);
  }
  return out.append(text.substr(done));
}

/// Every form has one of these characters. A JSON Web Token has a 'J'.
constexpr std::array<bool, 256> kMarks = [] {
  std::array<bool, 256> marks{};
  for (const char c : std::string_view("=:@<$#\"' \t\r\n\0J", 14))
    marks[static_cast<unsigned char>(c)] = true;
  return marks;
}();

}  // namespace
}  // namespace credentials

bool may_contain_credentials(std::string_view value) noexcept {
  return std::ranges::any_of(
      value, [](char c) { return credentials::kMarks[static_cast<unsigned char>(c)]; });
}

std::optional<std::string> mask_credentials(std::string_view value, CredentialForms forms) {
  if (!may_contain_credentials(value)) return std::nullopt;
  std::string masked = credentials::masked(value, forms, false);
  if (masked == value) return std::nullopt;
  if (!forms.general) return masked;
  // A mask can change how the text around it is parsed. A later scan of the history must find
  // nothing more to mask.
  constexpr int kMaxPasses = 3;
  for (int i = 0; i < kMaxPasses; ++i) {
    std::string again = credentials::masked(masked, forms, false);
    if (again == masked) return masked;
    masked = std::move(again);
  }
  return std::string(kMask);
}

std::string mask_displayed_credentials(std::string_view line, CredentialForms forms) {
  constexpr std::string_view kTruncated = "…";
  constexpr std::string_view kArrow = "→";
  std::string out;
  while (!line.empty()) {
    std::size_t end = 0;
    while (end < line.size() && !line.substr(end).starts_with(kTruncated) &&
           !line.substr(end).starts_with(kArrow)) {
      ++end;
    }
    const std::string_view mark = line.substr(end, kTruncated.size());
    std::string_view text = line.substr(0, end);
    // The closing quote of a displayed value is not part of a credential.
    if (text.ends_with('"')) text.remove_suffix(1);
    // The general forms depend on line breaks and on the start of the value.
    const auto value =
        forms.general && text.starts_with('"') ? unescape(text.substr(1)) : std::nullopt;
    const std::string masked =
        credentials::masked(value ? *value : text, forms, mark == kTruncated);
    out += value ? '"' + escaped(masked) : masked;
    out.append(line.substr(text.size(), end - text.size())).append(mark);
    line.remove_prefix(end + mark.size());
  }
  return out;
}

}  // namespace vxs::protocol
