// The user's cache of what queries have computed from saved histories, such as the index of a clone
// (docs/reference/git-format.md, "The cache").
//
// The files hold paths and values, and readers trust them. The cache is therefore used only if it
// belongs to this user alone. It is optional: after any error, a query computes the result again.
#pragma once

#include <cstdint>
#include <filesystem>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace vxs::store::reader {

/// The files of one history. Several processes may use them at once. Not thread-safe.
class QueryCache {
 public:
  /// The limit for all histories together. The cache also leaves this much disk space free.
  static constexpr std::uint64_t kMaxBytes = std::uint64_t{512} << 20U;

  /// Opens the files of `repository` below `root`, and deletes those of histories that no longer
  /// exist or were not queried for 30 days. Each `variant` of a repository has its own files.
  /// Creates nothing. Returns nullopt if another user could have written or could read `root`.
  [[nodiscard]] static std::optional<QueryCache> open(const std::filesystem::path& root,
                                                      const std::string& repository,
                                                      std::string_view variant,
                                                      std::uint64_t max_bytes = kMaxBytes);

  /// Deletes the files of all histories below `root`.
  static void clear(const std::filesystem::path& root);

  [[nodiscard]] std::vector<std::string> list() const;
  [[nodiscard]] std::string path(std::string_view name) const { return directory_ / name; }
  /// Atomically writes a file, at the expense of the least recently queried other histories.
  /// Returns false if there is no room for it.
  bool save(std::string_view name, std::string_view bytes) const;
  void remove(std::string_view name) const;

 private:
  QueryCache() = default;
  [[nodiscard]] bool create_directory() const;
  [[nodiscard]] bool make_room(std::uint64_t bytes) const;

  std::filesystem::path directory_, repository_;
  std::uint64_t max_bytes_ = 0;
};

}  // namespace vxs::store::reader
