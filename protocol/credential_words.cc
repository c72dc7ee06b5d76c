#include "protocol/credential_words.hh"

#include <algorithm>
#include <array>
#include <initializer_list>
#include <string>
#include <vector>

#include "protocol/credential_text.hh"

namespace vxs::protocol {
namespace credentials {
namespace {

enum class Match : std::uint8_t {
  kPart,     ///< anywhere in a word: "vncpasswd", "passwordhash"
  kEnding,   ///< at the end of a word: "pass", "rootpw"
  kWord,     ///< as a whole word: "spice-ticket", "id_rsa"
  kPayload,  ///< as one word or two: "user-data". Such payloads usually embed passwords and keys.
  kKeyKind,  ///< before "key", because most keys in Xenstore are not secret
};

constexpr unsigned bit(NameUse use) noexcept { return 1U << static_cast<unsigned>(use); }

// Do not add a word to kBasicNode or kDiskOption: a store that is restored from its history at boot
// would lose more values.
constexpr unsigned kInFields = bit(NameUse::kField);
constexpr unsigned kInNames = kInFields | bit(NameUse::kNode);
constexpr unsigned kInBasic = kInNames | bit(NameUse::kBasicNode);
constexpr unsigned kInDisks = bit(NameUse::kDiskOption);
constexpr unsigned kInProse = bit(NameUse::kProse);

struct WordGroup {
  Match match;
  unsigned uses;
  std::initializer_list<std::string_view> words;
};

const std::array<WordGroup, 16> kWordGroups{{
    {Match::kPart, kInBasic | kInDisks | kInProse, {"password", "passwd", "passphrase"}},
    {Match::kPart, kInBasic | kInDisks, {"secret"}},
    {Match::kPart, kInBasic, {"passcode", "credential"}},
    {Match::kPart, kInNames | kInDisks, {"apikey", "accesskey", "authkey"}},
    {Match::kEnding, kInBasic | kInDisks, {"pass", "pwd", "psk"}},
    {Match::kEnding, kInBasic | kInProse, {"pw"}},
    {Match::kEnding, kInBasic, {"creds"}},
    {Match::kEnding, kInNames, {"pwhash", "passhash", "pswd", "regcode"}},
    {Match::kWord, kInBasic | kInProse, {"bearer"}},
    {Match::kWord,
     kInBasic,
     {"authorization", "cred", "dsa", "ecdsa", "jwt", "keytab", "otp", "rsa", "ticket", "totp"}},
    {Match::kWord, kInNames | kInDisks, {"cookie"}},
    {Match::kWord, kInFields | kInDisks, {"sig", "signature"}},
    {Match::kPayload, kInBasic, {"userdata", "vendordata", "cloudconfig"}},
    {Match::kPayload, kInNames, {"customdata", "ignitionconfig", "ovfenv", "unattend"}},
    {Match::kKeyKind, kInBasic, {"access", "aes",     "client",  "disk",       "enc",     "hmac",
                                 "host",   "product", "wifi",    "api",        "auth",    "ceph",
                                 "crypt",  "licence", "license", "encryption", "luks",    "master",
                                 "priv",   "private", "session", "recovery",   "signing", "shared",
                                 "ssh",    "ssl",     "tls",     "wpa"}},
    {Match::kKeyKind,
     kInNames,
     {"account",      "activation", "admin",  "app",     "bitlocker", "cephx",        "chap",
      "cluster",      "decryption", "deploy", "gpg",     "join",      "pass",         "pgp",
      "registration", "security",   "server", "service", "storage",   "subscription", "unlock",
      "unseal",       "vault",      "vpn",    "wep",     "wg",        "wireguard"}},
}};

constexpr auto kInnocentEndings =
    std::to_array<std::string_view>({"bypass", "compass", "surpass", "lowpass", "highpass"});
/// A field whose name ends with one of these words describes a credential: "token_ttl".
constexpr auto kProperties = std::to_array<std::string_view>(
    {"age",      "algorithm", "bits",   "count",    "dir",    "enabled", "expires", "expiry",
     "format",   "len",       "length", "lifetime", "method", "mode",    "name",    "policy",
     "required", "size",      "stdin",  "timeout",  "ttl",    "type"});

constexpr bool is_upper(char c) noexcept { return c >= 'A' && c <= 'Z'; }
constexpr bool is_lower(char c) noexcept { return c >= 'a' && c <= 'z'; }

/// Splits "myAPIKey_2" into "my", "api" and "key".
std::vector<std::string> lower_case_words(std::string_view name) {
  std::vector<std::string> words;
  char previous = '-';
  for (std::size_t i = 0; i < name.size(); previous = name[i++]) {
    const char c = name[i];
    if (!is_letter(c)) continue;
    const bool precedes_lower = i + 1 < name.size() && is_lower(name[i + 1]);
    const bool continues_word =
        is_upper(c) ? is_upper(previous) && !precedes_lower : is_letter(previous);
    if (!continues_word) words.emplace_back();
    words.back() += lower(c);
  }
  return words;
}

/// Returns true if `matches` accepts one of the words of this kind that count for `use`.
bool any_word(Match match, NameUse use, const auto& matches) {
  return std::ranges::any_of(kWordGroups, [&](const WordGroup& group) {
    return group.match == match && (group.uses & bit(use)) != 0 &&
           std::ranges::any_of(group.words, matches);
  });
}

bool is_credential_word(std::string_view previous, std::string_view word, std::string_view next,
                        NameUse use) {
  const auto is_ending = [word](auto ending) { return word.ends_with(ending); };
  if (any_word(Match::kPart, use, [word](auto part) { return word.find(part) != kNone; }))
    return true;
  if (any_word(Match::kWord, use, [word](auto listed) { return word == listed; }))
    return next != "pub" && next != "public";
  const auto is_payload = [&](std::string_view payload) {
    return word.ends_with(payload) ||
           (payload.starts_with(word) && payload.substr(word.size()) == next);
  };
  if (any_word(Match::kPayload, use, is_payload)) return true;
  if (any_word(Match::kEnding, use, is_ending))
    return std::ranges::none_of(kInnocentEndings, is_ending) && next != "through" && next != "thru";
  if (use == NameUse::kProse) return false;
  // A node named "token" holds the label of a watch or a request.
  if (word == "token" && (next == "value" || (use == NameUse::kField && next.empty()))) return true;
  if (word.ends_with('s')) word.remove_suffix(1);
  // The qualifier may be a separate word or part of this one: "api-key", "apikey".
  const auto qualifier = [&](std::string_view noun) {
    if (!word.ends_with(noun)) return std::string_view();
    return word == noun ? previous : word.substr(0, word.size() - noun.size());
  };
  const std::string_view kind = qualifier("key");
  return !qualifier("token").empty() ||
         (!kind.empty() &&
          any_word(Match::kKeyKind, use, [kind](auto listed) { return kind.ends_with(listed); }));
}

/// Only punctuation separates words here: "auth_key" matches, but "monkey" and "keyring" do not.
bool is_disk_credential(std::string_view original_name) {
  constexpr NameUse kUse = NameUse::kDiskOption;
  const std::string name = to_lower(original_name);
  if (name.ends_with("file")) return false;  // "secretfile" is a path
  const std::string_view last = std::string_view(name).substr(name.find_last_of("_-.") + 1);
  const auto is_last = [last](auto word) { return word == last; };
  return last == "key" || name.ends_with("token") || any_word(Match::kEnding, kUse, is_last) ||
         any_word(Match::kWord, kUse, is_last) ||
         any_word(Match::kPart, kUse, [&](auto part) { return name.find(part) != kNone; });
}

/// Returns a bit for each letter in `text`, ignoring case.
std::uint32_t letter_set(std::string_view text) noexcept {
  std::uint32_t letters = 0;
  for (const char c : text) {
    if (is_letter(c)) letters |= 1U << static_cast<unsigned>(lower(c) - 'a');
  }
  return letters;
}

/// Returns false if `name` lacks a letter of every word that is_credential_word() can accept.
bool has_letters_of_credential(std::string_view name) {
  static const std::vector<std::uint32_t> letter_sets = [] {
    std::vector<std::uint32_t> sets{letter_set("key"), letter_set("token")};
    for (const WordGroup& group : kWordGroups) {
      if (group.match == Match::kKeyKind) continue;
      for (const std::string_view word : group.words) sets.push_back(letter_set(word));
    }
    return sets;
  }();
  const std::uint32_t absent = ~letter_set(name);
  return std::ranges::any_of(letter_sets, [absent](auto set) { return (set & absent) == 0; });
}

bool has_credential_word(std::string_view name, NameUse use) {
  if (!has_letters_of_credential(name)) return false;  // Most names end here, without allocation.
  const std::vector<std::string> words = lower_case_words(name);
  // A feature flag or the location of a credential reveals nothing.
  if (words.empty() || words.front() == "feature" || words.back() == "file" ||
      words.back() == "path")
    return false;
  if (use == NameUse::kProse) return is_credential_word("", words.back(), "", use);
  if (use == NameUse::kField &&
      (words.front() == "no" || words.front() == "ask" || words.back().ends_with("file") ||
       std::ranges::find(kProperties, words.back()) != kProperties.end()))
    return false;
  const auto word = [&words](std::size_t i) {
    return i < words.size() ? std::string_view(words[i]) : std::string_view();
  };
  for (std::size_t i = 0; i < words.size(); ++i) {
    if (word(i).size() > 1 &&
        is_credential_word(i == 0 ? "" : word(i - 1), word(i), word(i + 1), use))
      return true;
  }
  return false;
}

}  // namespace
}  // namespace credentials

bool denotes_credential(std::string_view name, NameUse use) {
  return use == NameUse::kDiskOption ? credentials::is_disk_credential(name)
                                     : credentials::has_credential_word(name, use);
}

}  // namespace vxs::protocol
