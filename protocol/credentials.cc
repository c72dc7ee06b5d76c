#include "protocol/credentials.hh"

#include <algorithm>
#include <array>
#include <cstddef>
#include <vector>

namespace vxs::protocol {
namespace credentials {
namespace {

constexpr std::size_t kNone = std::string_view::npos;

/// A name that contains one of these words denotes a credential: "target_password", "chappassword".
constexpr std::array<std::string_view, 7> kNameParts{
    "password", "passwd", "passphrase", "secret", "apikey", "accesskey", "authkey"};
/// These words denote a credential only at the end of a name: "key" and "auth_key" match, but
/// "monkey" and "keyring" do not.
constexpr std::array<std::string_view, 7> kLastWords{"key",    "pass", "pwd",      "psk",
                                                     "cookie", "sig",  "signature"};
/// Disk formats and protocols, which are not user names: "aio:rbd:image@snapshot".
constexpr std::array<std::string_view, 25> kDiskPrefixes{
    "aio", "raw",   "qcow",      "qcow2", "qed",  "vhd",      "vhdx", "vpc",     "vmdk",
    "vdi", "luks",  "parallels", "phy",   "file", "json",     "tap2", "tapdisk", "tap",
    "rbd", "iscsi", "nbd",       "enbd",  "drbd", "sheepdog", "unix"};

/// The bytes [begin, end) of a credential.
struct Span {
  std::size_t begin = 0, end = 0;
};

constexpr char lower(char c) noexcept {
  return c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
}
constexpr bool is_digit(char c) noexcept { return c >= '0' && c <= '9'; }
constexpr bool is_hex_digit(char c) noexcept {
  return is_digit(c) || (lower(c) >= 'a' && lower(c) <= 'f');
}
constexpr bool is_quote(char c) noexcept { return c == '"' || c == '\''; }
constexpr bool is_name_char(char c) noexcept {
  return (lower(c) >= 'a' && lower(c) <= 'z') || is_digit(c) || c == '_' || c == '-' || c == '.';
}
constexpr bool is_one_of(char c, std::string_view set) noexcept { return set.find(c) != kNone; }

bool is_credential_name(std::string_view original_name) {
  std::string name(original_name);
  std::ranges::transform(name, name.begin(), lower);
  if (name.ends_with("file")) return false;  // "secretfile" is a path
  const std::string_view last = std::string_view(name).substr(name.find_last_of("_-.") + 1);
  return name.ends_with("token") || std::ranges::find(kLastWords, last) != kLastWords.end() ||
         std::ranges::any_of(kNameParts, [&](auto part) { return name.find(part) != kNone; });
}

/// Searches forwards and caches the result, so that searches from ascending positions read the text
/// only once.
class ForwardSearch {
 public:
  explicit ForwardSearch(std::size_t size) : size_(size) {}
  /// Returns the first index from `position` that matches, or the size of the text. Every call must
  /// pass the same predicate.
  std::size_t from(std::size_t position, const auto& matches) {
    if (!found_ || *found_ < position) {
      while (position < size_ && !matches(position)) ++position;
      found_ = position;
    }
    return *found_;
  }

 private:
  std::size_t size_;
  std::optional<std::size_t> found_;
};

class Scanner {
 public:
  /// `is_truncated`: the text is only the beginning of a value.
  Scanner(std::string_view text, bool is_truncated) : text_(text), is_truncated_(is_truncated) {}

  /// Returns the credentials, sorted by start offset. They may overlap, because the two passes are
  /// independent: a parsing mistake in one pass must not hide a credential from the other.
  std::vector<Span> scan() {
    find_named_values();
    const auto named = static_cast<std::ptrdiff_t>(spans_.size());
    if (is_truncated_ || text_.find('@') != kNone) find_user_info();
    std::ranges::inplace_merge(spans_, spans_.begin() + named, {}, &Span::begin);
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

  [[nodiscard]] char at(std::size_t i) const noexcept { return i < text_.size() ? text_[i] : '\0'; }
  [[nodiscard]] char before(std::size_t i) const noexcept { return i == 0 ? ' ' : text_[i - 1]; }
  [[nodiscard]] std::size_t skip(std::size_t i, std::string_view set) const noexcept {
    return std::min(text_.find_first_not_of(set, i), text_.size());
  }
  [[nodiscard]] std::size_t end_of_name(std::size_t i) const noexcept {
    while (is_name_char(at(i))) ++i;
    return i;
  }
  /// True if "name=" starts at `i`. Base64 padding does not count.
  [[nodiscard]] bool is_option(std::size_t i) const noexcept {
    const std::size_t end = end_of_name(i);
    return end > i && at(end) == '=' && at(end + 1) != '=' && at(end + 1) != '@';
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
      return is_credential_name(name) || (has_secret_object_ && name == "data") ||
             (before(begin) == '\\' && is_credential_name(name.substr(1)));
    };
    if (at(end) == '=') {
      if (!is_credential() || is_switch(end + 1)) return std::nullopt;
      return Span{end + 1, end_of_option(before(begin), name, end + 1)};
    }
    const std::size_t quote = skip(end, "\\");
    if (!is_quote(at(quote))) return std::nullopt;
    const std::size_t colon = skip(quote + 1, " \t\n");
    if (at(colon) != ':' || !is_credential()) return std::nullopt;
    return quoted(skip(colon + 1, " \t\n"));
  }

  /// Returns the contents of the string that opens at `i`, if one does. JSON that is nested in
  /// JSON has backslashes before its quotes, so the closing quote must have as many as the opening
  /// one. An unterminated string extends to the end of the text.
  [[nodiscard]] std::optional<Span> quoted(std::size_t i) const noexcept {
    const std::size_t open = skip(i, "\\");
    if (!is_quote(at(open))) return std::nullopt;
    for (std::size_t run = open + 1; run < text_.size();) {
      const std::size_t next = skip(run, "\\");
      if (at(next) == at(open) && next - run == open - i) return Span{open + 1, run};
      run = next + 1;
    }
    return Span{open + 1, text_.size()};
  }

  /// Returns the end of the option value that begins at `i`. The separator before the option's name
  /// identifies the syntax, and therefore the characters that the value cannot contain.
  [[nodiscard]] std::size_t end_of_option(char separator, std::string_view name,
                                          std::size_t i) const noexcept {
    std::string_view terminators;
    if (separator == ',') terminators = ",";
    if (separator == ';') terminators = ";";
    if (separator == '?' || separator == '&') terminators = "&";
    // A Ceph key is base64, so a colon ends it. For other names, the colon before the name may
    // instead belong to libxl's format prefix, so it does not identify the syntax.
    if (separator == ':' && name == "key") terminators = ": \"";
    if (const auto string = quoted(i)) i = skip(string->end, "\\") + 1;
    for (; i < text_.size(); ++i) {
      const char c = text_[i];
      if (c == '\\') {
        i = skip(i, "\\");  // skip all backslashes, because escaping doubles them
      } else if (c == ',' && at(i + 1) == ',') {
        ++i;  // QEMU's escape for a comma
      } else if (terminators.empty() ? is_one_of(c, ":,;& ") && is_option(i + 1)
                                     : is_one_of(c, terminators)) {
        return i;
      }
    }
    return text_.size();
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

  [[nodiscard]] std::string_view name_before(std::size_t end) const noexcept {
    std::size_t begin = end;
    while (is_name_char(before(begin))) --begin;
    return text_.substr(begin, end - begin);
  }

  [[nodiscard]] bool follows_http(std::size_t slashes) const {
    if (before(slashes) != ':') return false;
    std::string scheme(name_before(slashes - 1));
    std::ranges::transform(scheme, scheme.begin(), lower);
    return scheme.ends_with("http") || scheme.ends_with("https");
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

  std::string_view text_;
  bool is_truncated_;
  bool has_secret_object_ = false;
  ForwardSearch at_signs_{text_.size()};
  ForwardSearch spaces_{text_.size()};
  ForwardSearch item_ends_{text_.size()};
  std::vector<Span> spans_;
};

void append_masked(std::string& out, std::string_view text, const std::vector<Span>& spans) {
  std::size_t done = 0;
  for (const Span& span : spans) {
    if (span.begin >= done) out.append(text.substr(done, span.begin - done)).append(kMask);
    done = std::max(done, span.end);
  }
  out.append(text.substr(done));
}

}  // namespace
}  // namespace credentials

bool may_contain_credentials(std::string_view value) noexcept {
  const auto has = [value](char c) { return value.find(c) != std::string_view::npos; };
  return has('=') || has('@') || (has(':') && (has('"') || has('\'')));
}

std::optional<std::string> mask_credentials(std::string_view value) {
  if (!may_contain_credentials(value)) return std::nullopt;
  const auto spans = credentials::Scanner(value, false).scan();
  if (spans.empty()) return std::nullopt;
  std::string masked;
  credentials::append_masked(masked, value, spans);
  if (masked == value) return std::nullopt;
  return masked;
}

std::string mask_displayed_credentials(std::string_view line) {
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
    credentials::append_masked(out, text, credentials::Scanner(text, mark == kTruncated).scan());
    out.append(line.substr(text.size(), end - text.size())).append(mark);
    line.remove_prefix(end + mark.size());
  }
  return out;
}

}  // namespace vxs::protocol
