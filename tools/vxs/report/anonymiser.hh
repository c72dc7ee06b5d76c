// Replaces the names and values that are not in store/xen/public_nodes.hh with placeholders. Equal
// texts of one kind get the same placeholder, numbered in order of first use. No I/O.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "store/history/format/redaction.hh"
#include "store/xen/public_nodes.hh"

namespace vxs::tools {

/// The data that the user has chosen to keep in addition to the list.
struct KeptData {
  bool errors = false, vm_names = false, programs = false;
  std::vector<std::string> subtrees{};  ///< Canonical paths.
};

/// Returns true if `word` is in a list that is separated by spaces.
[[nodiscard]] bool is_listed_word(std::string_view list, std::string_view word) noexcept;

/// Decodes a field of a message or watch log. Returns malformed text unchanged.
[[nodiscard]] std::string unescaped_field(std::string_view text);

/// Arguments and results are unescaped. Empty text stays empty.
class Anonymiser {
 public:
  /// `secrets` also applies to the data in `kept`.
  Anonymiser(KeptData kept, store::Redaction secrets);

  /// Accepts any text. An invalid path keeps its slashes, and the first invalid character of each
  /// name.
  [[nodiscard]] std::string path(std::string_view original);
  /// The result contains store::kRedacted in place of a secret. `is_prefix` means that the rest of
  /// the value is unknown.
  [[nodiscard]] std::string value(std::string_view node_path, std::string_view original,
                                  bool is_prefix = false);
  [[nodiscard]] std::string vm_name(std::string_view original);
  [[nodiscard]] std::string program(std::string_view original);
  /// Like program(), for the escaped command of a client. The result is escaped too.
  [[nodiscard]] std::string command(std::string_view original, bool has_pid);
  /// Returns a UUID, or "" if `original` is not one.
  [[nodiscard]] std::string uuid(std::string_view original);
  /// Returns a number. Only root's ID is kept.
  [[nodiscard]] std::string user(std::string_view original);
  /// Returns "KIND-NUMBER".
  [[nodiscard]] std::string placeholder(const std::string& kind, std::string_view original);
  [[nodiscard]] std::size_t number(const std::string& kind, std::string_view original);

  /// Returns true if `text` contains the placeholder of an error message.
  [[nodiscard]] bool has_withheld_error(std::string_view text) const;
  /// The texts that were returned only because of KeptData.
  [[nodiscard]] const std::set<std::string>& extra_texts() const { return extra_texts_; }
  /// Returns the placeholders of one kind, in order, and the texts that they stand for.
  [[nodiscard]] std::vector<std::pair<std::string, std::string>> key(const std::string& kind);

 private:
  /// A node of the trie of listed paths.
  struct Pattern {
    std::map<std::string_view, std::size_t> children{};  ///< Indexes into patterns_.
    const xen::PublicNodes* row = nullptr;
  };
  /// Advances to a child, or to null if it is not listed. Returns true if `name` may be published.
  bool descend(const Pattern*& pattern, std::string_view name) const;
  [[nodiscard]] xen::PublicNodes find_row(std::string_view node_path) const;
  [[nodiscard]] std::optional<std::string> public_value(const xen::PublicNodes& row,
                                                        std::string_view original);
  [[nodiscard]] std::string node_name(std::string_view original, std::string_view node_path);
  [[nodiscard]] std::string withheld(std::string_view original);
  /// Records a text that only `kept_` allows, and returns it.
  [[nodiscard]] std::string extra(std::string_view text) {
    return *extra_texts_.emplace(text).first;
  }

  KeptData kept_;
  store::Redaction secrets_;
  std::vector<Pattern> patterns_;
  std::map<std::string, std::map<std::string, std::size_t>> numbers_;
  std::set<std::string> extra_texts_, withheld_errors_;
};

}  // namespace vxs::tools
