#include "protocol/credential_forms.hh"

#include <algorithm>
#include <array>
#include <optional>
#include <string>

#include "protocol/credential_words.hh"

namespace vxs::protocol::credentials {
namespace {

constexpr std::string_view kBlanks = " \t";
constexpr std::string_view kSpaces{" \t\r\n\0", 5};
constexpr std::string_view kDigits = "0123456789";

bool is_word_in_lower_case(std::string_view text) {
  return std::ranges::none_of(text, [](char c) { return c != lower(c) || is_digit(c); });
}

/// Finds the values whose names denote a credential. A search that finds no credential ends within
/// the next two words, and the scan resumes after each credential, so the time is linear.
class FieldScanner : private Text {
 public:
  FieldScanner(std::string_view text, std::vector<Span>& spans) : Text(text), spans_(spans) {}

  void scan() {
    const std::size_t sorted = spans_.size();
    for (std::size_t begin = 0; begin < text_.size();) {
      const std::size_t end = end_of_name(begin);
      std::optional<Span> span;
      if (end > begin) {
        previous_ = name_;
        name_ = {begin, end};
        if (end - begin > 1 && !add_element()) span = find_value();
        follows_option_ |= at(end) == '=' || (at(begin) == '-' && end - begin > 1);
      }
      if (span && span->end > span->begin) spans_.push_back(*span);
      begin = span ? std::max(span->end, end) : std::max(end, begin + 1);
    }
    merge_spans(spans_, sorted);
    spans_.insert(spans_.end(), elements_.begin(), elements_.end());
    merge_spans(spans_, spans_.size() - elements_.size());
  }

 private:
  /// The longest distance between the parts of `{"name": "password", "value": ...}`.
  static constexpr std::size_t kMaxLabelDistance = 40;

  [[nodiscard]] std::string_view name() const noexcept { return slice(name_); }

  [[nodiscard]] bool is_credential() const {
    if (label_end_ && name_.begin - *label_end_ <= kMaxLabelDistance &&
        (is_word(name(), "value") || name() == "string"))
      return true;
    const bool has_two_words =  // "API key"
        is_word(name(), "key") && previous_.end + 1 == name_.begin && before(name_.begin) == ' ';
    // In escaped text, the first letter may belong to "\n" or "\t".
    return denotes_credential(has_two_words ? slice({previous_.begin, name_.end}) : name(),
                              NameUse::kField) ||
           (before(name_.begin) == '\\' && denotes_credential(name().substr(1), NameUse::kField));
  }

  std::optional<Span> find_value() {
    std::size_t after = name_.end;
    const std::size_t quote = skip(after, "\\");
    const bool is_quoted = is_quote(at(quote));
    if (is_quoted) after = quote + 1;
    if (at(after) == ']') ++after;  // user[password]=SECRET
    const std::size_t sign = skip(after, is_quoted ? kSpaces : kBlanks);
    if (at(sign) == '=') return assigned_value(sign, is_quoted || sign > after);
    if (at(sign) == ':') return is_quoted ? member_value(sign + 1) : labelled_value(sign + 1);
    if (name().starts_with('-')) return argument(is_quoted && at(sign) == ',' ? sign + 1 : after);
    const bool is_whole_string = (is_quoted && is_quote(before(name_.begin))) ||
                                 (before(name_.begin) == '>' && at(name_.end) == '<');
    if (is_whole_string && denotes_credential(name(), NameUse::kField)) {
      label_end_ = name_.end;
      if (const auto value = paired_value(sign)) return value;
    }
    return is_one_of(at(name_.end), kBlanks) ? value_in_prose(sign) : std::nullopt;
  }

  /// Matches `["name", "value"]` and `('name', 'value')`, but not a longer list of names.
  [[nodiscard]] std::optional<Span> paired_value(std::size_t comma) const {
    if (at(comma) != ',' || !is_one_of(before(skip_back(name_.begin, "\\\"' ")), "[("))
      return std::nullopt;
    const std::size_t begin = skip(comma + 1, kSpaces);
    const auto value = is_setting(begin) ? std::nullopt : quoted(begin);
    return value && is_one_of(at(skip(value->end, "\\\"' ")), "])") ? value : std::nullopt;
  }

  /// Matches `name=value`, `name = value` and `'name' => 'value'`.
  [[nodiscard]] std::optional<Span> assigned_value(std::size_t sign, bool is_spaced) const {
    if (!(is_credential() || is_query_credential()) || is_padding(sign)) return std::nullopt;
    if (is_spaced) return field(skip(sign + (at(sign + 1) == '>' ? 2 : 1), kBlanks), false);
    const std::size_t begin = sign + 1;
    if (is_one_of(at(begin), kSpaces) || is_setting(begin) || is_count_or_path(begin))
      return std::nullopt;
    if (const auto string = quoted(begin)) {
      const char next = at(skip(string->end, "\\") + 1);
      if (is_one_of(next, kSpaces) || is_one_of(next, ",;/>")) return string;
    }
    const char separator = before(skip_back(name_.begin, kBlanks));
    std::string_view terminators;
    if (is_one_of(separator, ",;?&")) {
      terminators = terminators_after(separator);
    } else if ((follows_option_ || name().starts_with('-')) && before(name_.begin) == ' ' &&
               !is_line_end(separator)) {
      terminators = " ";  // a command line
    }
    return Span{begin, end_of_option(begin, terminators, true)};
  }

  /// True for XAPI's session in the URL of an import or an export.
  [[nodiscard]] bool is_query_credential() const noexcept {
    return is_one_of(before(name_.begin), "?&") && name() == "session_id";
  }

  /// True if the '=' at `sign` ends base64 text, whose last letters may spell any name.
  [[nodiscard]] bool is_padding(std::size_t sign) const noexcept {
    constexpr std::size_t kMinBase64Bytes = 16;
    std::size_t begin = sign;
    while (is_letter(before(begin)) || is_digit(before(begin)) || is_one_of(before(begin), "+/"))
      --begin;
    const std::size_t end = skip(sign, "=\\");
    return sign - begin >= kMinBase64Bytes &&
           (is_one_of(at(end), kSpaces) ||
            (is_quote(at(end)) && (is_one_of(at(end + 1), ",}]") || end + 1 == text_.size())));
  }

  /// Matches `"name": value`.
  [[nodiscard]] std::optional<Span> member_value(std::size_t i) const {
    const std::size_t begin = skip(i, kSpaces);
    // Docker's configuration has the user and the password in "auth", in base64.
    constexpr std::size_t kMinLoginBytes = 12;
    const std::size_t text = skip(begin, "\\\"");
    const bool is_login = name() == "auth" && text > begin &&
                          end_of_name(text) - text >= kMinLoginBytes &&
                          !is_word_in_lower_case(slice({text, end_of_name(text)}));
    return is_login || is_credential() ? field(begin, true) : std::nullopt;
  }

  /// Matches `name: value` and `name:value`. Error messages and addresses have this form too.
  [[nodiscard]] std::optional<Span> labelled_value(std::size_t i) const {
    // systemd.system-credentials(7): the rest of the SMBIOS string is "NAME=VALUE".
    if (name().starts_with("io.systemd.credential")) return Span{i, text_.size()};
    const std::size_t item = skip_back(name_.begin, " \t-");
    const bool starts_line = item == 0 || is_line_end(before(item));
    const bool starts_item = starts_line || is_one_of(before(item), ",;{(|\"'\\");
    const bool is_switch = before(name_.begin) == '/' && before(name_.begin - 1) == ' ';
    // cloud-init reads its configuration from the kernel's command line, after "cc:".
    const bool is_cloud_init = before(name_.begin) == ':' && name_before(name_.begin - 1) == "cc";
    if (!starts_item && !is_switch && !is_cloud_init && !is_one_of(before(name_.begin), kBlanks))
      return std::nullopt;
    if (!is_one_of(at(i), kSpaces)) {
      const bool is_address = at(i) == '/' || name().find('.') != kNone || is_port_number(i);
      return !is_address && is_credential() ? field(i, false) : std::nullopt;
    }
    if (!is_credential()) return std::nullopt;
    const std::size_t begin = skip(i, kBlanks);
    if (is_error_message(begin)) return std::nullopt;
    // In the middle of a sentence, the cause of an error is as likely as a value.
    if (!starts_item && !is_word(name(), "authorization") && !is_quote(at(begin))) {
      const std::size_t end = end_of_word(begin);
      const std::size_t next = skip(end, kBlanks);
      if (!is_line_end(at(next)) && !is_field(next) && !is_random(begin)) return std::nullopt;
      return is_setting(begin) ? std::nullopt : std::optional(Span{begin, end});
    }
    auto span = field(begin, false);
    if (span && starts_line) span->end = end_of_block(span->end, name_.begin - item);
    // Without the space, the masked text would be read as `name:value`.
    if (span && span->end > span->begin && span->begin == i) span->begin = skip(i, kSpaces);
    return span;
  }

  /// Matches `--name value`, also in a list that is separated by NULs or written in JSON.
  [[nodiscard]] std::optional<Span> argument(std::size_t i) const {
    const std::size_t begin = skip(i, kSpaces);
    if (begin == i && before(i) != ',') return std::nullopt;
    if (at(skip(begin, "\\\"'")) == '-' || is_setting(begin) || !is_credential())
      return std::nullopt;
    if (const auto string = quoted(begin)) return string;
    if (before(begin) == '\0') return Span{begin, std::min(text_.find('\0', begin), text_.size())};
    return Span{begin, end_of_option(begin, " ", true)};
  }

  /// Matches `password hunter2` and kickstart's `rootpw --plaintext hunter2`.
  [[nodiscard]] std::optional<Span> value_in_prose(std::size_t begin) const {
    if (before(name_.begin) == '/') return std::nullopt;
    const std::string_view rest = text_.substr(begin);
    if (rest.starts_with("is ") || rest.starts_with("--plaintext "))
      begin = skip(end_of_word(begin), kBlanks);
    const bool is_string = is_quote(at(begin));
    if (!is_random(begin) || !denotes_credential(name(), NameUse::kProse)) return std::nullopt;
    return is_string ? quoted(begin) : Span{begin, end_of_word(begin)};
  }

  /// Adds the contents of `<name ...>value</name>`. Returns false if the name opens no element.
  bool add_element() {
    std::size_t open = name_.begin;
    if (before(open) == ':') open -= name_before(open - 1).size() + 1;  // a namespace
    if (before(open) != '<' || (at(name_.end) != '>' && !is_one_of(at(name_.end), kSpaces)))
      return false;
    if (name_.begin < element_end_ || !is_credential()) return true;
    label_end_ = name_.end;  // <password value="SECRET"/>
    const std::size_t close = tag_ends_.from(name_.end, [this](auto i) { return at(i) == '>'; });
    if (close == text_.size() || before(close) == '/') return true;
    const auto closes_element = [this](std::size_t i) {
      const std::size_t prefix = end_of_name(i);
      if (at(prefix) == ':') i = prefix + 1;
      return slice({i, end_of_name(i)}) == name();
    };
    std::size_t end = text_.find("</", close);
    while (end != kNone && !closes_element(end + 2)) end = text_.find("</", end + 2);
    element_end_ = std::min(end, text_.size());
    if (element_end_ > close + 1 && !is_setting(close + 1))
      elements_.push_back({close + 1, element_end_});
    return true;
  }

  /// Returns the string, the array, the object or the unquoted text that begins at `begin`.
  [[nodiscard]] std::optional<Span> field(std::size_t begin, bool is_json) const {
    if (is_setting(begin)) return std::nullopt;
    if (auto string = quoted(begin)) {
      // YAML and SQL escape a quote by doubling it.
      while (at(string->end) == '\'' && at(string->end + 1) == '\'')
        string->end = quoted(string->end + 1)->end;
      return string;
    }
    std::size_t end = begin;
    if (is_one_of(at(begin), "[{")) {
      end = end_of_brackets(begin);
      if (end == begin + 2 && is_one_of(at(begin + 1), "]}")) return std::nullopt;
    }
    for (; !is_line_end(at(end)); ++end) {
      if (is_json ? is_one_of(at(end), ",}]")
                  : is_one_of(at(end), ",;") && is_field(skip(end + 1, kBlanks)))
        break;
    }
    return Span{begin, end};
  }

  [[nodiscard]] std::size_t end_of_brackets(std::size_t i) const noexcept {
    for (std::size_t depth = 0; i < text_.size(); ++i) {
      if (const auto string = quoted(i)) {
        i = skip(string->end, "\\");
      } else if (at(i) == '\\') {
        i = skip(i, "\\") - 1;
      } else if (is_one_of(at(i), "[{")) {
        ++depth;
      } else if (is_one_of(at(i), "]}") && --depth == 0) {
        return i + 1;
      }
    }
    return text_.size();
  }

  /// Extends a YAML value that ends at `end` over the lines that are nested below its name.
  [[nodiscard]] std::size_t end_of_block(std::size_t end, std::size_t indent) const noexcept {
    while (is_one_of(at(end), "\r\n")) {
      const std::size_t line = skip(end, "\r\n");
      const std::size_t first = skip(line, kBlanks);
      if (first - line + (at(first) == '-' ? 1 : 0) <= indent) break;
      for (end = first; !is_line_end(at(end));) ++end;
    }
    return end;
  }

  [[nodiscard]] std::size_t end_of_word(std::size_t i) const noexcept {
    while (!is_one_of(at(i), kSpaces)) ++i;
    return i;
  }

  /// True if `name=` or `name:` starts at `i`.
  [[nodiscard]] bool is_field(std::size_t i) const noexcept {
    return is_option(i) || (end_of_name(i) > i && at(end_of_name(i)) == ':');
  }

  [[nodiscard]] bool is_port_number(std::size_t i) const noexcept {
    const std::size_t end = skip(i, kDigits);
    return end - i >= 2 && end - i <= 5 && (is_one_of(at(end), kSpaces) || at(end) == '/');
  }

  /// True if the word at `i` mixes letters and digits, unlike prose, and is not a path or an
  /// option.
  [[nodiscard]] bool is_random(std::size_t i) const noexcept {
    constexpr std::size_t kMinBytes = 6;
    const std::string_view word = slice({i, end_of_word(i)});
    return word.size() >= kMinBytes && !is_one_of(word[0], "/-(") &&
           (!is_option(i) || word.ends_with('=')) && std::ranges::any_of(word, is_letter) &&
           std::ranges::any_of(word, is_digit);
  }

  /// True if the line from `i` is a short text of several words that reports a failure, as in
  /// "passwd: Authentication token manipulation error".
  [[nodiscard]] bool is_error_message(std::size_t i) const noexcept {
    static constexpr auto kFailures = std::to_array<std::string_view>(
        {"error", "failed", "failure", "denied", "invalid", "cannot", "unable", "missing",
         "expired", "incorrect", "refused", "rejected", "unchanged"});
    constexpr std::size_t kMaxWords = 24;
    if (is_quote(at(i))) return false;
    std::size_t words = 0;
    bool has_failure = false;
    for (; !is_line_end(at(i)); i = skip(end_of_word(i), kBlanks)) {
      if (++words > kMaxWords || is_random(i)) return false;
      const std::string_view word = slice({i, std::max(i, skip_back(end_of_word(i), ",.:;!"))});
      has_failure = has_failure || std::ranges::any_of(kFailures, [word](auto failure) {
                      return is_word(word, failure);
                    });
    }
    return has_failure && words > 1;
  }

  /// True if the value at `i` is a count, or the location of a file: `pass=12`, `PWD=/root`.
  [[nodiscard]] bool is_count_or_path(std::size_t i) const noexcept {
    static constexpr auto kDirectories = std::to_array<std::string_view>(
        {"boot", "dev", "etc", "home", "mnt", "opt", "root", "run", "srv", "tmp", "usr", "var"});
    const bool is_path = at(i) == '/';
    const std::size_t end = is_path ? end_of_name(i + 1) : skip(i, kDigits);
    if (!is_path) return end > i && end - i <= 2 && is_one_of(at(end), kSpaces);
    return std::ranges::count(kDirectories, slice({i + 1, end})) != 0 &&
           (at(end) == '/' || is_one_of(at(end), kSpaces));
  }

  /// True if the value at `i` only turns a feature on or off: `"password": null`.
  [[nodiscard]] bool is_setting(std::size_t i) const noexcept {
    static constexpr auto kSettings = std::to_array<std::string_view>(
        {"0", "1", "on", "off", "yes", "no", "true", "false", "null", "none"});
    const bool is_string = is_quote(at(i));
    const std::size_t begin = i + (is_string ? 1 : 0);
    const std::size_t end = end_of_name(begin);
    const bool is_whole = is_string ? at(end) == at(i)
                                    : is_one_of(at(end), kSpaces) || is_one_of(at(end), ",;}") ||
                                          text_.substr(end).starts_with("</");
    return is_whole && std::ranges::any_of(kSettings, [&](std::string_view setting) {
             return is_word(slice({begin, end}), setting);
           });
  }

  std::vector<Span>& spans_;
  std::vector<Span> elements_;  ///< Separate, because an element's attributes precede its contents.
  Span name_, previous_;
  bool follows_option_ = false;
  std::optional<std::size_t>
      label_end_;  ///< The end of the last credential's name without a value.
  std::size_t element_end_ = 0;
  ForwardSearch tag_ends_{text_.size()};
};

/// Finds the credentials that need no name.
class PatternScanner : private Text {
 public:
  PatternScanner(std::string_view text, bool is_truncated, std::vector<Span>& spans)
      : Text(text), is_truncated_(is_truncated), spans_(spans) {}

  void scan() {
    find_all("#cloud-config", &PatternScanner::cloud_config);
    find_all("PRIVATE KEY", &PatternScanner::private_key);
    find_all("//", &PatternScanner::user_info);
    find_all("\\/\\/", &PatternScanner::user_info);  // JSON may escape slashes
    find_all("$", &PatternScanner::password_hash);
    find_all("eyJ", &PatternScanner::web_token);
  }

 private:
  /// Takes the position of a marker. Returns the credential, or an empty span where the search for
  /// the next marker begins.
  using Finder = Span (PatternScanner::*)(Span marker) const;

  void find_all(std::string_view marker, Finder find) {
    const std::size_t sorted = spans_.size();
    for (std::size_t i = text_.find(marker); i != kNone; i = text_.find(marker, i)) {
      const Span span = (this->*find)({i, i + marker.size()});
      if (span.end > span.begin) spans_.push_back(span);
      i = span.end;
    }
    merge_spans(spans_, sorted);
  }

  static Span nothing(std::size_t resume) noexcept { return {resume, resume}; }

  /// cloud-init's user data, in which any command or file may have a secret.
  [[nodiscard]] Span cloud_config(Span marker) const {
    const std::size_t begin = skip(marker.end, kSpaces);
    const bool ends_line = is_one_of(at(marker.end), "\r\n\\");
    return ends_line ? Span{begin, text_.size()} : nothing(marker.end);
  }

  /// The body of a key in PEM (RFC 7468), OpenSSH or OpenPGP format.
  [[nodiscard]] Span private_key(Span marker) const {
    constexpr std::string_view kDashes = "-----";
    const std::size_t label = skip_back(marker.begin, "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789 ");
    const std::size_t dashes = skip(marker.end, "ABCDEFGHIJKLMNOPQRSTUVWXYZ ");
    if (!text_.substr(label).starts_with("BEGIN ") || !text_.substr(dashes).starts_with(kDashes))
      return nothing(skip(marker.end, "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789 "));
    const std::size_t begin = dashes + kDashes.size();
    return {begin, std::min(text_.find("-----END", begin), text_.size())};
  }

  /// The password in `//user:password@host`, or all the user info of an HTTP URL, because the user
  /// name may be a token. The password may contain any printable character but a double quote.
  [[nodiscard]] Span user_info(Span marker) const {
    const bool is_http = follows_http(marker.begin);
    std::size_t user_end = marker.end;
    while (!is_url_end(user_end) && !is_one_of(at(user_end), ":%/?[,")) ++user_end;
    const std::size_t digits = skip(user_end + 1, kDigits);
    const bool is_port = at(user_end) == ':' && digits > user_end + 1 && digits <= user_end + 6 &&
                         (is_url_end(digits) || is_one_of(at(digits), "/?,;'\\<"));
    const bool has_password = is_one_of(at(user_end), ":%") && !is_port;
    std::size_t end = user_end;
    // The host follows the last '@' before the path. The user name may be an email address.
    std::size_t host = has_password ? kNone : slice({marker.end, user_end}).rfind('@');
    if (host != kNone) host += marker.end;
    for (; has_password && !is_url_end(end); ++end) {
      if (at(end) == '@') host = end;
      if (host != kNone && at(end) == '?' && is_option(end + 1)) break;
    }
    if (is_truncated_ && end == text_.size() && host == kNone) host = end;
    if (host == kNone || (!is_http && !has_password)) return nothing(end);
    const std::size_t begin = is_http ? marker.end : user_end + 1;
    return host > begin ? Span{begin, host} : nothing(end);
  }

  [[nodiscard]] bool is_url_end(std::size_t i) const noexcept {
    return is_one_of(at(i), kSpaces) || at(i) == '"';
  }

  /// The salt and the hash in the format of crypt(5): `$6$salt$hash`.
  [[nodiscard]] Span password_hash(Span marker) const {
    static constexpr auto kMethods = std::to_array<std::string_view>(
        {"1", "2a", "2b", "2y", "5", "6", "7", "y", "gy", "apr1", "argon2i", "argon2id"});
    constexpr std::size_t kMinBytes = 16;
    const std::size_t dollar = end_of_name(marker.end);
    if (at(dollar) != '$' ||
        std::ranges::find(kMethods, slice({marker.end, dollar})) == kMethods.end())
      return nothing(dollar);
    std::size_t end = dollar + 1;
    while (is_name_char(at(end)) || is_one_of(at(end), "$/+=\\") ||
           (at(end) == ',' && at(end + 2) == '=' && at(marker.end) == 'a'))  // Argon2's parameters
      ++end;
    return end - dollar > kMinBytes ? Span{dollar + 1, end} : nothing(end);
  }

  /// A JSON Web Token (RFC 7519), whose first two parts are JSON objects in base64.
  [[nodiscard]] Span web_token(Span marker) const {
    const Span token{marker.begin, end_of_name(marker.begin)};
    return slice(token).find(".eyJ") != kNone ? token : nothing(token.end);
  }

  bool is_truncated_;
  std::vector<Span>& spans_;
};

}  // namespace

void find_general_credentials(std::string_view text, bool is_truncated, std::vector<Span>& spans) {
  // The passes are independent, so that a mistake in one hides no credential from the others.
  FieldScanner(text, spans).scan();
  PatternScanner(text, is_truncated, spans).scan();
}

}  // namespace vxs::protocol::credentials
