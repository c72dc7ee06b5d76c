#include "protocol/credentials.hh"

#include <algorithm>
#include <array>
#include <cstddef>
#include <vector>

namespace vxs::protocol {
namespace credentials {
namespace {

constexpr std::size_t kNone = std::string_view::npos;

/// Names that contain one of these words hold a credential: "target_password", "chappassword".
constexpr std::array<std::string_view, 6> kNameParts{"password", "passwd", "passphrase",
                                                     "secret",   "apikey", "accesskey"};
/// These count only as the last word of a name: "key" and "auth_key", but not "monkey" or
/// "keyring".
constexpr std::array<std::string_view, 8> kLastWords{"key",   "pass",   "pwd", "psk",
                                                     "token", "cookie", "sig", "signature"};
/// Disk formats and protocols, which are not user names: "aio:rbd:image@snapshot".
constexpr std::array<std::string_view, 20> kDiskPrefixes{
    "aio",  "raw",     "qcow", "qcow2", "qed",   "vhd", "vmdk", "vdi",  "phy",      "file",
    "tap2", "tapdisk", "tap",  "rbd",   "iscsi", "nbd", "enbd", "drbd", "sheepdog", "unix"};

/// The bytes [begin, end) of a credential.
struct Span {
  std::size_t begin = 0, end = 0;
};

constexpr char lower(char c) noexcept {
  return c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
}
constexpr bool is_digit(char c) noexcept { return c >= '0' && c <= '9'; }
constexpr bool is_quote(char c) noexcept { return c == '"' || c == '\''; }
constexpr bool is_name_char(char c) noexcept {
  return (lower(c) >= 'a' && lower(c) <= 'z') || is_digit(c) || c == '_' || c == '-' || c == '.';
}
constexpr bool is_one_of(char c, std::string_view set) noexcept { return set.find(c) != kNone; }

bool is_credential_name(std::string_view written) {
  std::string name(written);
  std::ranges::transform(name, name.begin(), lower);
  if (name.ends_with("file")) return false;  // "secretfile" is a path
  const std::string_view last = std::string_view(name).substr(name.find_last_of("_-.") + 1);
  return std::ranges::find(kLastWords, last) != kLastWords.end() ||
         std::ranges::any_of(kNameParts, [&](auto part) { return name.find(part) != kNone; });
}

/// Searches forwards for a set of characters and caches the result, so that searches from
/// ascending positions read the text only once.
class ForwardSearch {
 public:
  ForwardSearch(std::string_view text, std::string_view set) : text_(text), set_(set) {}
  /// Returns the size of the text if there is no match.
  std::size_t from(std::size_t position) noexcept {
    if (!found_ || *found_ < position) {
      found_ = std::min(text_.find_first_of(set_, position), text_.size());
    }
    return *found_;
  }

 private:
  std::string_view text_, set_;
  std::optional<std::size_t> found_;
};

class Scanner {
 public:
  /// `is_truncated`: the text is only the beginning of a value.
  Scanner(std::string_view text, bool is_truncated) : text_(text), is_truncated_(is_truncated) {}

  /// Returns the credentials, ordered by their beginning. They may overlap, because the two passes
  /// are independent: a misreading in one of them must not hide a credential from the other.
  std::vector<Span> scan() {
    for_each_name(&Scanner::named_value);
    const auto named = static_cast<std::ptrdiff_t>(spans_.size());
    if (is_truncated_ || text_.find('@') != kNone) for_each_name(&Scanner::user_info);
    std::ranges::inplace_merge(spans_, spans_.begin() + named, {}, &Span::begin);
    return std::move(spans_);
  }

 private:
  /// Calls `match` for each run of name characters, and resumes behind each credential it returns.
  void for_each_name(std::optional<Span> (Scanner::*match)(std::size_t begin, std::size_t end)) {
    for (std::size_t begin = 0; begin < text_.size();) {
      const std::size_t end = end_of_name(begin);
      const auto span = end > begin ? (this->*match)(begin, end) : std::nullopt;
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
  /// True if "name=" begins at `i`. The padding of base64 does not count.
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
    // A Ceph key is base64. Before other names, a colon may be the end of libxl's format prefix.
    if (separator == ':' && name == "key") terminators = ": \"";
    if (const auto string = quoted(i)) i = skip(string->end, "\\") + 1;
    for (; i < text_.size(); ++i) {
      const char c = text_[i];
      if (c == '\\') {
        i = skip(i, "\\");  // any number of them, because displaying a value doubles them
      } else if (c == ',' && at(i + 1) == ',') {
        ++i;  // QEMU's escape for a comma
      } else if (terminators.empty() ? is_one_of(c, ":,;& ") && is_option(i + 1)
                                     : is_one_of(c, terminators)) {
        return i;
      }
    }
    return text_.size();
  }

  /// Matches the password of `scheme://user:password@` and `user:password@`, or the same with '%'.
  std::optional<Span> user_info(std::size_t begin, std::size_t end) {
    if (text_.substr(end).starts_with("://")) {
      const std::size_t separator = text_.find_first_of(":%/?[ ", end + 3);
      if (!is_one_of(at(separator), ":%") || is_port(separator)) return std::nullopt;
      // libiscsi does not decode the password, so it may contain anything but '@'.
      return password(separator + 1, text_.size());
    }
    const std::string_view user = text_.substr(begin, end - begin);
    const bool is_in_path = before(begin) == '/' && before(begin - 1) != '/';
    if (!is_one_of(at(end), ":%") || is_in_path || is_port(end) || at(end + 1) == '/' ||
        is_option(end + 1) || std::ranges::find(kDiskPrefixes, user) != kDiskPrefixes.end()) {
      return std::nullopt;
    }
    // Without the '@' as evidence, assume that a name with a dot is a host or an IQN.
    if (at_signs_.from(end) == text_.size() && user.find('.') != kNone) return std::nullopt;
    return password(end + 1, word_ends_.from(end));
  }

  /// True for the ":10809" of "nbd://host:10809/image@snapshot".
  [[nodiscard]] bool is_port(std::size_t colon) const noexcept {
    std::size_t end = colon + 1;
    while (is_digit(at(end))) ++end;
    const std::size_t digits = end - colon - 1;
    return at(colon) == ':' && digits >= 2 && digits <= 5 && is_one_of(at(end), "/? ");
  }

  /// Returns the password that begins at `begin`, if an '@' before `limit` ends it or may have been
  /// cut off.
  std::optional<Span> password(std::size_t begin, std::size_t limit) {
    std::size_t end = at_signs_.from(begin);
    if (end >= limit) {
      if (is_truncated_ && limit == text_.size()) return Span{begin, limit};
      return std::nullopt;
    }
    // Lenient parsers accept an '@' in the password: the host follows the last one.
    std::size_t i = end;
    for (; i < text_.size() && !is_one_of(text_[i], "/, "); ++i) {
      if (text_[i] == '@') end = i;
    }
    return Span{begin, is_truncated_ && i == text_.size() ? i : end};
  }

  std::string_view text_;
  bool is_truncated_;
  bool has_secret_object_ = false;
  ForwardSearch at_signs_{text_, "@"};
  ForwardSearch word_ends_{text_, ", "};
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

bool may_hold_credentials(std::string_view value) noexcept {
  const auto has = [value](char c) { return value.find(c) != std::string_view::npos; };
  return has('=') || has('@') || (has(':') && (has('"') || has('\'')));
}

std::optional<std::string> mask_credentials(std::string_view value) {
  if (!may_hold_credentials(value)) return std::nullopt;
  const auto spans = credentials::Scanner(value, false).scan();
  if (spans.empty()) return std::nullopt;
  std::string masked;
  credentials::append_masked(masked, value, spans);
  if (masked == value) return std::nullopt;
  return masked;
}

std::string mask_displayed_credentials(std::string_view line) {
  constexpr std::string_view kTruncated = "…";
  constexpr std::string_view kBecomes = "→";
  std::string out;
  while (!line.empty()) {
    std::size_t end = 0;
    while (end < line.size() && !line.substr(end).starts_with(kTruncated) &&
           !line.substr(end).starts_with(kBecomes)) {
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
