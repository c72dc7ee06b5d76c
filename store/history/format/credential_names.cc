#include "store/history/format/credential_names.hh"

#include <algorithm>
#include <array>
#include <span>
#include <string>
#include <vector>

#include "store/base/text.hh"

namespace vxs::store {
namespace credential_names {
namespace {

using Words = std::span<const std::string_view>;

/// These count anywhere in a word: "vncpasswd", "passwordhash".
constexpr auto kParts = std::to_array<std::string_view>(
    {"password", "passwd", "passphrase", "passcode", "secret", "credential"});
/// These count at the end of a word: "pass", "rootpw".
constexpr auto kEndings = std::to_array<std::string_view>({"pass", "pwd", "pw", "psk", "creds"});
/// These count as a whole word: "spice-ticket", "id_rsa".
constexpr auto kWords =
    std::to_array<std::string_view>({"authorization", "bearer", "cred", "dsa", "ecdsa", "jwt",
                                     "keytab", "otp", "rsa", "ticket", "totp"});
constexpr auto kInnocentEndings =
    std::to_array<std::string_view>({"bypass", "compass", "surpass", "lowpass", "highpass"});
/// "key" counts only after one of these, because most keys in Xenstore are not secret.
constexpr auto kKeyKinds = std::to_array<std::string_view>(
    {"access",  "aes",     "client",  "disk",   "enc",  "hmac",    "host",
     "product", "wifi",    "api",     "auth",   "ceph", "crypt",   "encryption",
     "licence", "license", "luks",    "master", "priv", "private", "recovery",
     "session", "shared",  "signing", "ssh",    "ssl",  "tls",     "wpa"});

/// cloud-init's payloads usually embed passwords and keys. They may be spelt as one word or two.
constexpr auto kPayloads =
    std::to_array<std::string_view>({"userdata", "vendordata", "cloudconfig"});

constexpr bool is_upper(char c) noexcept { return c >= 'A' && c <= 'Z'; }
constexpr bool is_lower(char c) noexcept { return c >= 'a' && c <= 'z'; }

/// Splits "myAPIKey_2" into "my", "api" and "key".
std::vector<std::string> lower_case_words(std::string_view name) {
  std::vector<std::string> words;
  char previous = '-';
  for (std::size_t i = 0; i < name.size(); previous = name[i++]) {
    const char c = name[i];
    if (!is_upper(c) && !is_lower(c)) continue;
    const bool precedes_lower = i + 1 < name.size() && is_lower(name[i + 1]);
    const bool continues_word = is_upper(c) ? is_upper(previous) && !precedes_lower
                                            : is_upper(previous) || is_lower(previous);
    if (!continues_word) words.emplace_back();
    words.back() += is_upper(c) ? static_cast<char>(c - 'A' + 'a') : c;
  }
  return words;
}

bool ends_with_any(std::string_view word, Words endings) {
  return std::ranges::any_of(endings, [word](auto ending) { return word.ends_with(ending); });
}

bool is_credential_word(std::string_view previous, std::string_view word, std::string_view next) {
  const auto contains = [word](auto part) { return word.find(part) != std::string_view::npos; };
  if (std::ranges::any_of(kParts, contains)) return true;
  if (std::ranges::find(kWords, word) != kWords.end()) return next != "pub" && next != "public";
  const auto is_payload = [&](std::string_view payload) {
    return word.ends_with(payload) || (consume_prefix(payload, word) && payload == next);
  };
  if (std::ranges::any_of(kPayloads, is_payload)) return true;
  if (word == "token" && next == "value") return true;
  if (ends_with_any(word, kEndings)) {
    return !ends_with_any(word, kInnocentEndings) && next != "through" && next != "thru";
  }
  if (word.ends_with('s')) word.remove_suffix(1);
  // The qualifier may be a separate word or part of this one: "api-key", "apikey".
  const auto qualifier = [&](std::string_view noun) {
    if (!word.ends_with(noun)) return std::string_view();
    return word == noun ? previous : word.substr(0, word.size() - noun.size());
  };
  // In Xenstore, a plain "token" is the label of a watch or a request.
  return !qualifier("token").empty() || ends_with_any(qualifier("key"), kKeyKinds);
}

bool denotes_credential(std::string_view name) {
  const std::vector<std::string> words = lower_case_words(name);
  // A feature flag or the location of a credential reveals nothing.
  if (words.empty() || words.front() == "feature" || words.back() == "file" ||
      words.back() == "path")
    return false;
  const auto word = [&words](std::size_t i) {
    return i < words.size() ? std::string_view(words[i]) : std::string_view();
  };
  for (std::size_t i = 0; i < words.size(); ++i) {
    if (is_credential_word(i == 0 ? "" : word(i - 1), word(i), word(i + 1))) return true;
  }
  return false;
}

}  // namespace
}  // namespace credential_names

bool is_credential_path(std::string_view path) {
  // Consecutive paths share most of their components, and checking a component is expensive.
  thread_local std::string harmless_path;
  std::string_view harmless = harmless_path;
  for (std::string_view rest = path; !rest.empty();) {
    const std::string_view name = consume_until(rest, '/');
    if (name != consume_until(harmless, '/') && credential_names::denotes_credential(name))
      return true;
  }
  harmless_path = path;
  return false;
}

}  // namespace vxs::store
