#include "store/history/git/repository_files.hh"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <utility>

#include "store/base/result.hh"
#include "store/base/text.hh"

namespace vxs::store {
namespace {

constexpr std::string_view kConfig =
    "[core]\n"
    "\trepositoryformatversion = 0\n"
    "\tfilemode = true\n"
    "\tbare = true\n"
    "\tlogAllRefUpdates = false\n"
    "[gc]\n"
    "\tauto = 0\n";
/// Lets the owner read the files that root's Git creates, whatever its umask. The repository's
/// directories keep other users out.
constexpr std::string_view kSharedConfig = "[core]\n\tsharedRepository = 0644\n";
/// The directory of an incremental multi-pack index, in objects/pack.
constexpr std::string_view kPackIndexChain = "multi-pack-index.d";

std::string flat_name(std::string name) {
  std::ranges::replace(name, '/', '-');
  return name;
}

}  // namespace

Result<void> RepositoryFiles::sync_directory(const std::string& path) {
  if (!sync_) return {};
  return env_.sync_directory(path);
}

void RepositoryFiles::discard(const std::string& path) {
  if (env_.exists(path) && !env_.remove_file(path)) pending_removals_.push_back(path);
}

Result<void> RepositoryFiles::retry_removals() {
  while (!pending_removals_.empty()) {
    if (env_.exists(pending_removals_.back())) {
      VXS_TRY(env_.remove_file(pending_removals_.back()));
    }
    pending_removals_.pop_back();
  }
  return {};
}

Result<void> RepositoryFiles::write_new(const std::string& path,
                                        const ContentWriter& write_contents, bool durable) {
  // Close the file before it is renamed or removed, and remove it if it is incomplete.
  const auto create = [&]() -> Result<void> {
    auto file = VXS_TRY(env_.create_file(path));
    VXS_TRY(write_contents(*file));
    return sync_ && durable ? file->sync() : Result<void>{};
  };
  const auto result = create();
  if (result) return {};
  if (result.error().code != EEXIST) discard(path);
  return tl::unexpected(result.error());
}

Result<void> RepositoryFiles::replace_file(const std::string& name, std::string_view text,
                                           bool durable) {
  VXS_TRY(retry_removals());
  const std::string temporary = path_ + "/vxenstored/tmp/" + flat_name(name);
  const auto write_contents = [text](EnvFile& file) { return file.write_at(0, text); };
  VXS_TRY(write_new(temporary, write_contents, durable));
  const std::string target = path_ + "/" + name;
  if (const auto result = env_.rename_file(temporary, target); !result) {
    discard(temporary);
    return tl::unexpected(result.error());
  }
  return durable ? sync_directory(target.substr(0, target.rfind('/'))) : Result<void>{};
}

Result<void> RepositoryFiles::write_locked(const std::string& name,
                                           const ContentWriter& write_contents,
                                           const BeforeSync& before_sync) {
  VXS_TRY(retry_removals());
  const std::string target = path_ + "/" + name;
  const std::string lock = target + ".lock";
  VXS_TRY(write_new(lock, write_contents));
  if (const auto result = env_.rename_file(lock, target); !result) {
    discard(lock);
    return tl::unexpected(result.error());
  }
  VXS_TRY(before_sync ? before_sync() : Result<void>{});
  return sync_directory(target.substr(0, target.rfind('/')));
}

Result<void> RepositoryFiles::create_repository(const RepositorySetup& setup) {
  for (const char* directory : {"/vxenstored/tmp", "/objects/pack", "/objects/info", "/refs/heads",
                                "/refs/tags", "/info"}) {
    VXS_TRY(env_.make_directories(path_ + directory));
  }
  const std::array<std::pair<const char*, std::string>, 5> files{{
      {"config", fmt::format("{}{}{}", kConfig, kSharedConfig, setup.config)},
      {"description", setup.description},
      {"README", setup.readme},
      {"info/exclude", ""},
      {"HEAD", kHeadContents},
  }};
  for (const auto& [name, text] : files) {
    // Remove any temporary file left by an earlier attempt.
    VXS_TRY(remove("vxenstored/tmp/" + flat_name(name)));
    VXS_TRY(replace_file(name, text));
  }
  return {};
}

Result<void> RepositoryFiles::clean_up(const RepositorySetup& setup) {
  VXS_TRY(env_.make_directories(path_ + "/vxenstored/tmp"));
  const auto remove_in = [this](const std::string& directory, auto&& is_stale) -> Result<void> {
    const auto names = VXS_TRY(env_.list_directory(path_ + directory));
    for (const std::string& name : names) {
      if (!is_stale(name)) continue;
      VXS_TRY(env_.remove_file(fmt::format("{}{}{}", path_, directory, name)));
    }
    return {};
  };
  auto names = VXS_TRY(pack_names());
  std::ranges::sort(names);
  // A power failure while a pack was being added or deleted can leave any subset of its three
  // files.
  const auto is_leftover = [&](const std::string& name) {
    const std::size_t dot = name.rfind('.');
    const std::string_view suffix = std::string_view(name).substr(std::min(dot, name.size()));
    if (suffix != ".pack" && suffix != ".idx" && suffix != ".keep") return suffix == ".lock";
    const auto has = [&](const char* other) {
      return std::ranges::binary_search(names, name.substr(0, dot) + other);
    };
    return !has(".pack") || !has(".idx");
  };
  const auto any = [](const std::string&) { return true; };
  VXS_TRY(remove_in("/vxenstored/tmp/", any));
  VXS_TRY(remove_in("/objects/pack/", is_leftover));
  const auto is_lock = [](const std::string& name) { return name.ends_with(".lock"); };
  for (const std::string& prefix : setup.ref_prefixes) {
    const std::string directory = '/' + prefix;
    if (!env_.exists(path_ + directory)) continue;
    VXS_TRY(remove_in(directory, is_lock));
  }
  return remove_in("/", is_lock);
}

Result<void> RepositoryFiles::prepare(const RepositorySetup& setup) {
  if (!env_.exists(path_ + "/HEAD")) VXS_TRY(create_repository(setup));
  VXS_TRY(clean_up(setup));
  // A clone lacks the setting, and 0.6.0 wrote another value. The history must open on a full disk.
  const auto config = env_.read_file(path_ + "/config");
  if (config && config->find(kSharedConfig) == std::string::npos)
    (void)replace_file("config", fmt::format("{}\n{}", trim(*config), kSharedConfig));
  return {};
}

Result<std::vector<std::string>> RepositoryFiles::pack_names() {
  auto names = VXS_TRY(env_.list_directory(path_ + "/objects/pack"));
  std::erase(names, kPackIndexChain);
  return names;
}

PackSpool RepositoryFiles::spool(std::string_view name, std::size_t memory) {
  return {.env = &env_,
          .path = path_ + "/vxenstored/tmp/" + std::string(name),
          .memory = memory,
          .sync = sync_};
}

// Git treats a pack as garbage until a ref points into it, so `git gc` or `git repack -ad` could
// delete it. A .keep file prevents that.
Result<void> RepositoryFiles::write_keep_file(const std::string& name) {
  const std::string path = path_ + "/objects/pack/" + name + ".keep";
  if (env_.exists(path)) return {};
  const auto created = env_.create_file(path);
  return created ? Result<void>{} : tl::unexpected(created.error());
}

// Allocates the index's disk blocks before syncing the pack. The file system then journals both
// allocations in one transaction, which saves 16 KB of writes per pack.
Result<void> RepositoryFiles::write_pack(const FinishedPack& pack, const std::string& path,
                                         const std::string& index_path) {
  const auto write_and_sync = [&](EnvFile& index) -> Result<void> {
    if (pack.write_index) {
      VXS_TRY(pack.write_index(index));
    } else {
      VXS_TRY(index.preallocate(pack.index.size()));
      VXS_TRY(index.write_at(0, pack.index));
    }
    if (pack.pack.spool_path.empty()) {  // a spooled pack is already written and synced
      auto file = VXS_TRY(env_.create_file(path));
      const std::string_view bytes = pack.pack.bytes;
      VXS_TRY(file->write_at(0, bytes));
      VXS_TRY(file->write_at(bytes.size(), pack.pack.checksum.raw()));
      VXS_TRY(sync_ ? file->sync() : Result<void>{});
    }
    return {};
  };
  return write_new(index_path, write_and_sync);
}

Result<void> RepositoryFiles::publish_pack(const FinishedPack& pack, const std::string& name) {
  VXS_TRY(retry_removals());
  const bool spooled = !pack.pack.spool_path.empty();
  const std::string temporary = path_ + "/vxenstored/tmp/" + name;
  const std::string target = path_ + "/objects/pack/" + name;
  // The pack may already have been published by an attempt that later failed or crashed.
  if (env_.exists(target + ".idx") && env_.exists(target + ".pack")) {
    VXS_TRY(write_keep_file(name));
    return sync_directory(path_ + "/objects/pack");
  }
  const std::string source = spooled ? pack.pack.spool_path : temporary + ".pack";
  if (auto result = write_pack(pack, source, temporary + ".idx"); !result) {
    if (!spooled) discard(source);
    discard(temporary + ".idx");
    return result;
  }
  if (auto result = write_keep_file(name); !result) {
    if (!spooled) discard(source);
    discard(temporary + ".idx");
    return result;
  }
  auto moved = env_.rename_file(source, target + ".pack");
  if (moved) moved = env_.rename_file(temporary + ".idx", target + ".idx");
  if (moved) return sync_directory(path_ + "/objects/pack");
  // A pack without an index is invisible. Remove its files, because the retry may use another name.
  if (!spooled) discard(source);
  for (const std::string& file : {temporary + ".idx", target + ".pack", target + ".keep"})
    discard(file);
  return tl::unexpected(moved.error());
}

Result<void> RepositoryFiles::write_ref(const std::string& name, const ObjectId& id,
                                        const BeforeSync& before_sync) {
  const std::string directory = path_ + '/' + name.substr(0, name.rfind('/'));
  if (!env_.exists(directory)) {
    VXS_TRY(env_.make_directories(directory));
  }
  const auto write_contents = [&](EnvFile& file) { return file.write_at(0, id.hex() + '\n'); };
  return write_locked(name, write_contents, before_sync);
}

Result<void> RepositoryFiles::remove_ref(const std::string& name) {
  const auto packed = VXS_TRY(read_packed_refs());
  // Remove the packed ref first. Otherwise it would reappear when the loose ref is removed.
  const std::string suffix = ' ' + name + '\n';
  if (packed.find(suffix) != std::string::npos) {
    auto result = change_packed_refs([&](std::string_view text) {
      std::string updated(text);
      const std::size_t pos = updated.find(suffix);
      if (pos == std::string::npos || pos < 40) return updated;
      const bool is_tag = updated[pos + suffix.size()] == '^';  // The next line is its target.
      updated.erase(pos - 40, 40 + suffix.size() + (is_tag ? 42 : 0));
      return updated;
    });
    if (!result) return result;
  }
  const std::string path = path_ + '/' + name;
  if (!env_.exists(path)) return {};
  VXS_TRY(env_.remove_file(path));
  return sync_directory(path.substr(0, path.rfind('/')));
}

Result<void> RepositoryFiles::change_packed_refs(
    const std::function<std::string(std::string_view)>& change) {
  const std::string path = path_ + "/packed-refs";
  return write_locked("packed-refs", [&](EnvFile& file) -> Result<void> {
    const auto text = VXS_TRY(env_.exists(path) ? env_.read_file(path) : Result<std::string>());
    return file.write_at(0, change(text));
  });
}

Result<std::string> RepositoryFiles::read_packed_refs() {
  if (!env_.exists(path_ + "/packed-refs")) return std::string();
  return env_.read_file(path_ + "/packed-refs");
}

Result<ObjectId> RepositoryFiles::read_ref(const std::string& name) {
  const std::string loose = path_ + '/' + name;
  std::string text;
  bool is_loose = env_.exists(loose);
  if (is_loose) {
    auto read = env_.read_file(loose);
    if (!read && read.error().code != ENOENT) return tl::unexpected(read.error());
    is_loose = read.has_value();  // another process may have just removed it
    text = read.value_or("");
  }
  if (!is_loose) {
    // The ref may have been packed by `git pack-refs --all`.
    const auto packed = VXS_TRY(read_packed_refs());
    const std::size_t pos = packed.find(' ' + name + '\n');
    if (pos == std::string::npos || pos < 40) return ObjectId{};
    text = packed.substr(pos - 40, 40);
  }
  if (text.ends_with('\n')) text.pop_back();
  const auto id = ObjectId::from_hex(text);
  if (!id) return damaged("invalid ref " + loose + ": expected a commit ID");
  return *id;
}

Result<std::vector<std::string>> RepositoryFiles::ref_names(const std::string& prefix) {
  std::vector<std::string> names;
  std::vector<std::string> directories{""};
  while (!directories.empty()) {
    const std::string directory = std::move(directories.back());
    directories.pop_back();
    const std::string path = fmt::format("{}/{}{}", path_, prefix, directory);
    if (!env_.exists(path)) continue;
    const auto files = env_.list_directory(path);
    if (!files && files.error().code == ENOENT) continue;
    if (!files && files.error().code != ENOTDIR) return tl::unexpected(files.error());
    if (!files) {
      if (!directory.ends_with(".lock")) names.push_back(directory);
      continue;
    }
    for (const std::string& file : *files) {
      directories.push_back(directory.empty() ? file : fmt::format("{}/{}", directory, file));
    }
  }
  const auto packed = VXS_TRY(read_packed_refs());
  const std::string needle = ' ' + prefix;
  for (std::size_t pos = packed.find(needle); pos != std::string::npos;
       pos = packed.find(needle, pos + 1)) {
    const std::string_view name = std::string_view(packed).substr(pos + needle.size());
    names.emplace_back(name.substr(0, name.find('\n')));
  }
  std::ranges::sort(names);
  names.erase(std::ranges::unique(names).begin(), names.end());
  return names;
}

Result<std::set<ObjectId>> RepositoryFiles::read_shallow() {
  const auto text = env_.read_file(path_ + "/shallow");
  std::set<ObjectId> commits;
  if (!text && text.error().code == ENOENT) return commits;
  if (!text) return tl::unexpected(text.error());
  for (const std::string_view line : split_lines(*text)) {
    if (const auto id = ObjectId::from_hex(line)) commits.insert(*id);
  }
  return commits;
}

Result<void> RepositoryFiles::write_shallow(const std::set<ObjectId>& commits) {
  if (commits.empty()) return remove("shallow");
  std::string text;
  for (const ObjectId& id : commits) text += id.hex() + '\n';
  if (env_.read_file(path_ + "/shallow") == text) return {};
  return replace_file("shallow", text);
}

Result<void> RepositoryFiles::remove_object_caches() {
  const std::string chain = "objects/info/commit-graphs/";
  const auto names = VXS_TRY(list(chain));
  for (const std::string& name : names) VXS_TRY(remove(chain + name));
  VXS_TRY(remove("objects/info/commit-graph"));
  return remove_multi_pack_index();
}

Result<void> RepositoryFiles::remove_multi_pack_index() {
  const std::string chain = fmt::format("objects/pack/{}/", kPackIndexChain);
  const auto names = VXS_TRY(list(chain));
  if (!names.empty()) VXS_TRY(remove(chain + "multi-pack-index-chain"));  // It lists the others.
  for (const std::string& name : names) VXS_TRY(remove(chain + name));
  return remove("objects/pack/multi-pack-index");
}

Result<std::vector<std::string>> RepositoryFiles::list(const std::string& directory) {
  const std::string path = path_ + '/' + directory;
  return env_.exists(path) ? env_.list_directory(path) : std::vector<std::string>();
}

Result<std::uint64_t> RepositoryFiles::file_size(const std::string& name) {
  const auto file = VXS_TRY(env_.open_file(path_ + '/' + name, false));
  return file->size();
}

Result<CheckedContents> RepositoryFiles::read_checked(const std::string& name) {
  const std::string path = path_ + '/' + name;
  if (!env_.exists(path)) return CheckedContents{};
  const auto bytes = env_.read_file(path);
  if (!bytes && bytes.error().code == ENOENT) return CheckedContents{};
  if (!bytes && bytes.error().code == EIO) {  // a bad sector
    return CheckedContents{CheckedContents::State::kCorrupt, {}};
  }
  if (!bytes) return tl::unexpected(bytes.error());
  CheckedContents file = verify_checksum(*bytes);
  const std::string& text = file.contents;
  const bool is_text = text.empty() || (text.ends_with('\n') && text.find('\0') == text.npos);
  if (!file.is_verified() && !is_text) file.state = CheckedContents::State::kCorrupt;
  return file;
}

Result<std::string> RepositoryFiles::read_state(std::string_view name) {
  auto file = VXS_TRY(read_checked("vxenstored/" + std::string(name)));
  return file.is_corrupt() ? std::string() : std::move(file.contents);
}

Result<std::string> RepositoryFiles::read_verified_state(std::string_view name) {
  auto file = VXS_TRY(read_checked("vxenstored/" + std::string(name)));
  return file.is_verified() ? std::move(file.contents) : std::string();
}

Result<void> RepositoryFiles::write_state(std::string_view name, std::string_view text,
                                          bool durable) {
  return replace_file("vxenstored/" + std::string(name), with_checksum(text), durable);
}

Result<void> RepositoryFiles::remove(const std::string& name) {
  const std::string path = path_ + "/" + name;
  if (!env_.exists(path)) return {};
  return env_.remove_file(path);
}

}  // namespace vxs::store
