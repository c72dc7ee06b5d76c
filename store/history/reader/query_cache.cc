#include "store/history/reader/query_cache.hh"

#include <sys/stat.h>
#include <unistd.h>

#include <chrono>
#include <map>

#include "store/base/read_text.hh"
#include "store/base/replace_file.hh"
#include "store/history/git/object_id.hh"

namespace vxs::store::reader {
namespace {

namespace fs = std::filesystem;

/// Holds the path of the history. Its modification time is that of the last query.
constexpr std::string_view kSourceFile = "source";
constexpr std::chrono::days kMaxUnusedTime{30};

std::vector<fs::path> list_cache_directory(const fs::path& directory) {
  std::vector<fs::path> paths;
  std::error_code error;
  for (fs::directory_iterator entry(directory, error); !error && entry != fs::end(entry);
       entry.increment(error))
    paths.push_back(entry->path());
  return paths;
}

/// Returns the directories of the histories. Any other file is not ours to delete.
std::vector<fs::path> list_cached_histories(const fs::path& root) {
  std::vector<fs::path> paths = list_cache_directory(root);
  std::erase_if(paths,
                [](const fs::path& path) { return !ObjectId::from_hex(path.filename().native()); });
  return paths;
}

std::uint64_t cached_bytes(const fs::path& directory) {
  std::uint64_t total = 0;
  for (const fs::path& file : list_cache_directory(directory)) {
    std::error_code error;
    if (const std::uintmax_t size = fs::file_size(file, error); !error) total += size;
  }
  return total;
}

/// With `sudo -E`, root has the home directory of another user, and must not use it.
bool is_own_directory(const fs::path& path, mode_t forbidden_mode) {
  struct stat info {};
  return ::stat(path.c_str(), &info) == 0 && S_ISDIR(info.st_mode) && info.st_uid == ::geteuid() &&
         (info.st_mode & forbidden_mode) == 0;
}

/// Creates `root` and its parent, such as ~/.cache, but only within a directory of this user.
void create_cache_root(const fs::path& root) {
  for (const fs::path& directory : {root.parent_path(), root}) {
    if (is_own_directory(directory.parent_path(), 0)) ::mkdir(directory.c_str(), S_IRWXU);
  }
}

bool is_private_cache(const fs::path& root) {
  return is_own_directory(root, S_IRWXG | S_IRWXO) && is_own_directory(root.parent_path(), 0);
}

bool is_abandoned_cache(const fs::path& directory) {
  std::error_code error;
  const fs::path source = directory / kSourceFile;
  const auto used = fs::last_write_time(source, error);
  return error || fs::file_time_type::clock::now() - used > kMaxUnusedTime ||
         !fs::exists(read_text(source).value_or(""), error);
}

}  // namespace

std::optional<QueryCache> QueryCache::open(const fs::path& root, const std::string& repository,
                                           std::string_view variant, std::uint64_t max_bytes) {
  std::error_code error;
  QueryCache cache;
  cache.repository_ = fs::canonical(repository, error);
  if (error) return std::nullopt;
  const std::string key = (cache.repository_.native() + '\0').append(variant);
  cache.directory_ = root / ObjectHasher().digest(key).hex();
  cache.max_bytes_ = max_bytes;
  if (!fs::exists(root, error)) return cache;
  if (!is_private_cache(root)) return std::nullopt;
  fs::last_write_time(cache.directory_ / kSourceFile, fs::file_time_type::clock::now(), error);
  for (const fs::path& directory : list_cached_histories(root)) {
    if (is_abandoned_cache(directory)) fs::remove_all(directory, error);
  }
  return cache;
}

void QueryCache::clear(const fs::path& root) {
  if (!is_private_cache(root)) return;
  std::error_code ignored;
  for (const fs::path& directory : list_cached_histories(root)) fs::remove_all(directory, ignored);
}

std::vector<std::string> QueryCache::list() const {
  std::vector<std::string> names;
  if (!is_private_cache(directory_.parent_path())) return names;
  for (const fs::path& file : list_cache_directory(directory_)) {
    if (file.filename() != kSourceFile) names.push_back(file.filename());
  }
  return names;
}

bool QueryCache::save(std::string_view name, std::string_view bytes) const {
  return create_directory() && make_room(bytes.size()) &&
         replace_file(path(name), bytes, S_IRUSR | S_IWUSR);
}

void QueryCache::remove(std::string_view name) const { ::unlink(path(name).c_str()); }

bool QueryCache::create_directory() const {
  const fs::path root = directory_.parent_path();
  create_cache_root(root);
  if (!is_private_cache(root)) return false;
  std::error_code ignored;
  if (fs::exists(directory_ / kSourceFile, ignored)) return true;
  ::mkdir(directory_.c_str(), S_IRWXU);
  return replace_file(path(kSourceFile), repository_.native(), S_IRUSR | S_IWUSR).has_value();
}

bool QueryCache::make_room(std::uint64_t bytes) const {
  std::error_code error;
  std::uint64_t total = cached_bytes(directory_) + bytes;
  if (total > max_bytes_ || fs::space(directory_, error).available < max_bytes_ + bytes)
    return false;
  std::multimap<fs::file_time_type, fs::path, std::greater<>> others;
  for (const fs::path& directory : list_cached_histories(directory_.parent_path())) {
    if (directory != directory_)
      others.emplace(fs::last_write_time(directory / kSourceFile, error), directory);
  }
  for (const auto& [used, directory] : others) {
    total += cached_bytes(directory);
    if (total > max_bytes_) fs::remove_all(directory, error);
  }
  return true;
}

}  // namespace vxs::store::reader
