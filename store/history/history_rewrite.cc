#include "store/history/history_rewrite.hh"

#include <algorithm>
#include <array>
#include <map>
#include <sstream>

#include "store/history/commit_message.hh"
#include "store/history/commit_object.hh"
#include "store/history/commit_window.hh"
#include "store/history/history_epochs.hh"
#include "store/history/index_part.hh"
#include "store/history/line_writer.hh"
#include "store/history/redacted_message.hh"

namespace vxs::store {
namespace {

/// The directory, relative to the repository, that holds the new packs until all are written.
constexpr std::string_view kNewPlace = "/vxenstored/new";
constexpr std::string_view kPacks = "/objects/pack/";
/// A file in vxenstored/ that describes the new history. Writing it commits the rewrite. Its lines
/// are "complete", "pack NAME", "ref ID NAME" and "last-seq TEXT".
constexpr std::string_view kComplete = "rewrite-state";
constexpr std::array<const char*, 3> kPackFiles{".keep", ".pack", ".idx"};
constexpr std::size_t kNewPackMemory = 4U << 20U;
constexpr std::uint64_t kNewPackBytes = 256U << 20U;
/// Large enough that PackKeeper treats the pack as full and does not compact it again.
constexpr std::size_t kNewPackObjects = PackKeeper::kMostObjects / 2 + 1;

HistoryResult<void> remove_all_in(RepositoryFiles& files, const std::string& directory) {
  const std::string path = files.path() + '/' + directory;
  if (!files.env().exists(path)) return {};
  const auto names = files.env().list_directory(path);
  if (!names) return io_failed(names.error());
  for (const std::string& name : *names) {
    if (auto done = files.remove(directory + '/' + name); !done) return done;
  }
  return {};
}

HistoryResult<void> remove_new_place(RepositoryFiles& files) {
  for (const char* directory : {"vxenstored/new/objects/pack", "vxenstored/new/vxenstored/tmp"}) {
    if (auto done = remove_all_in(files, directory); !done) return done;
  }
  return {};
}

}  // namespace

HistoryRewrite::HistoryRewrite(RepositoryFiles& files, ObjectStore& objects,
                               const PackKeeper& keeper, Redaction redaction)
    : files_(files),
      new_files_(files.env(), files.path() + std::string(kNewPlace), files.syncs()),
      objects_(objects),
      finder_(files, keeper),
      redaction_(std::move(redaction)),
      trees_(objects, redaction_) {
  pack_.spool_to(new_files_.spool("pack", kNewPackMemory));
  pack_.compress_commits();
}

HistoryResult<void> HistoryRewrite::open() {
  if (auto done = remove_new_place(files_); !done) return done;
  for (const char* directory : {"/objects/pack", "/vxenstored/tmp"}) {
    const auto made = files_.env().make_directories(new_files_.path() + directory);
    if (!made) return io_failed(made.error());
  }
  return {};
}

HistoryResult<bool> HistoryRewrite::look_at_refs() {
  refs_.clear();
  auto names = files_.ref_names("refs/");
  if (!names) return tl::unexpected(names.error());
  // Sorting by length puts numbered refs in numeric order, so that the conflicts of one epoch are
  // adjacent and end up in the same pack.
  std::ranges::stable_sort(*names, {}, &std::string::size);
  for (const std::string& name : *names) {
    const auto commit = files_.read_ref("refs/" + name);
    // A ref that was created manually may not point to a readable commit. Such refs are dropped.
    if (!commit || !read_commit(objects_, *commit, scratch_)) continue;
    refs_.push_back({"refs/" + name, *commit});
    needed_.insert(*commit);
    if (!written_.contains(*commit)) tips_.push_back(*commit);
    if (!name.starts_with("conflicts/")) continue;
    const auto conflict = read_commit(objects_, *commit, scratch_);
    needed_.insert(conflict->parents.begin(), conflict->parents.end());
  }
  return !tips_.empty();
}

HistoryResult<bool> HistoryRewrite::step(std::size_t most) {
  for (; most > 0; --most) {
    HistoryResult<void> done;
    if (!walk_.is_null()) {
      done = walk_back();
    } else if (!waiting_.empty()) {
      done = write(waiting_.front());
      waiting_.pop_front();
    } else if (!tips_.empty()) {
      walk_ = tips_.back();
      tips_.pop_back();
    } else {
      const auto more = look_at_refs();
      if (!more) return more;
      if (*more) continue;
      if (done = finish(); done) return true;
    }
    if (!done) return tl::unexpected(done.error());
  }
  return false;
}

HistoryResult<void> HistoryRewrite::walk_back() {
  if (written_.contains(walk_)) {
    walk_ = {};
    return {};
  }
  const auto commit = read_commit(objects_, walk_, scratch_);
  if (!commit) return tl::unexpected(commit.error());
  waiting_.push_front(walk_);
  walk_ = commit->parents.empty() ? ObjectId{} : commit->parents.front();
  return {};
}

HistoryResult<void> HistoryRewrite::write(const ObjectId& id) {
  std::string text;
  const auto commit = read_commit(objects_, id, text);
  if (!commit) return tl::unexpected(commit.error());
  if (commit->parents.size() < 2) return write_commit(id, text, *commit, {});
  const ObjectId second = commit->parents[1];
  const auto branch = read_commit(objects_, second, branch_);
  if (!branch) return tl::unexpected(branch.error());
  const bool is_known = branch->parents.empty() || written_.contains(branch->parents.front());
  if (is_known && !written_.contains(second)) {
    if (auto done = write_commit(second, branch_, *branch, {}); !done) return done;
  }
  return write_commit(id, text, *commit, branch->message);
}

HistoryResult<void> HistoryRewrite::write_commit(const ObjectId& id, const std::string& text,
                                                 const ParsedCommit& commit,
                                                 std::string_view branch) {
  if (auto done = choose_pack(id); !done) return done;
  // Write only the objects that differ from the parent's tree. The parent's objects are kept for at
  // least as long as this commit.
  const auto parent = commit.parents.empty() ? written_.end() : written_.find(commit.parents[0]);
  if (parent == written_.end()) {
    trees_.forget();
  } else if (trees_.last() != parent->second.tree) {
    if (const auto done = trees_.take(parent->second.tree, nullptr); !done) {
      return tl::unexpected(done.error());
    }
  }
  const auto tree = trees_.take(commit.tree, &pack_);
  if (!tree) return tl::unexpected(tree.error());
  std::string out = "tree " + tree->hex() + '\n';
  for (const ObjectId& old : commit.parents) {
    // If a transaction's base has been evicted, its branch commit is dropped and only the merge
    // remains.
    if (const auto now = written_.find(old); now != written_.end()) {
      out += "parent " + now->second.commit.hex() + '\n';
    }
  }
  const std::size_t people = text.find("\nauthor ") + 1;
  const std::size_t message = text.find("\n\n") + 2;
  out += text.substr(people, message - people);
  out += redacted_message(commit.message, redaction_, branch);
  const ObjectId now = objects_.hasher().hash(ObjectType::kCommit, out);
  pack_.add(now, ObjectType::kCommit, out);
  if (pack_.failure()) return io_failed(*pack_.failure());
  remember(id, {now, commit.tree});
  return {};
}

HistoryResult<void> HistoryRewrite::choose_pack(const ObjectId& id) {
  auto stretch = finder_.find(id);
  if (!stretch) return tl::unexpected(stretch.error());
  std::string name = stretch->value_or("");
  const bool is_full = pack_.bytes() >= kNewPackBytes || pack_.object_count() >= kNewPackObjects;
  if (name == stretch_ && !is_full) return {};
  if (auto done = flush(); !done) return done;
  stretch_ = std::move(name);
  return {};
}

void HistoryRewrite::remember(const ObjectId& id, const Written& written) {
  written_[id] = written;
  const bool is_single = stretch_.empty() || stretch_.starts_with(kEpoch);
  if (!is_single || needed_.contains(id)) return;
  order_.push_back(id);
  if (order_.size() <= 2 * CommitWindow::kReach) return;
  if (!needed_.contains(order_.front())) written_.erase(order_.front());
  order_.pop_front();
}

HistoryResult<void> HistoryRewrite::flush() {
  if (pack_.object_count() == 0) return {};
  const auto finished = pack_.finish(objects_.hasher());
  if (!finished) return tl::unexpected(finished.error());
  if (auto done = new_files_.publish_pack(*finished, stretch_); !done) return done;
  packs_.push_back("pack-" + finished->pack.checksum.hex());
  bytes_ += finished->pack.size;
  pack_.reset();
  return {};
}

HistoryResult<void> HistoryRewrite::finish() {
  if (auto done = flush(); !done) return done;
  std::string text = "complete\n";
  for (const std::string& pack : packs_) text += "pack " + pack + '\n';
  for (const Ref& ref : refs_) {
    text += "ref " + written_.at(ref.commit).commit.hex() + ' ' + ref.name + '\n';
  }
  // The first line describes the head of main: "<head> <seq> <boot>".
  const auto noted = files_.read_own("last-seq");
  if (!noted) return tl::unexpected(noted.error());
  const auto head = ObjectId::from_hex(noted->substr(0, noted->find(' ')));
  if (const auto now = head ? written_.find(*head) : written_.end(); now != written_.end()) {
    const std::size_t rest = noted->find(' ');
    text += "last-seq " + now->second.commit.hex() +
            noted->substr(rest, noted->find('\n', rest) + 1 - rest);
  }
  return files_.write_own(kComplete, text);
}

namespace {

struct NewHistory {
  std::vector<std::string> packs;
  std::vector<std::pair<std::string, ObjectId>> refs;
  std::string noted;
};

NewHistory parse_new_history(const std::string& text) {
  NewHistory history;
  std::istringstream lines(text);
  for (std::string line; std::getline(lines, line);) {
    std::istringstream words(line);
    std::string kind, first, name;
    words >> kind >> first >> name;
    const auto id = ObjectId::from_hex(first);
    if (kind == "pack") history.packs.push_back(first);
    if (kind == "ref" && id) history.refs.emplace_back(name, *id);
    if (kind == "last-seq") history.noted = line.substr(kind.size() + 1) + '\n';
  }
  return history;
}

/// Returns true if every file of every pack is in either its final or its staging directory.
bool are_all_there(RepositoryFiles& files, const std::vector<std::string>& packs) {
  return std::ranges::all_of(packs, [&files](const std::string& pack) {
    return std::ranges::all_of(kPackFiles, [&](const char* suffix) {
      const std::string name = std::string(kPacks) + pack + suffix;
      return files.env().exists(files.path() + name) ||
             files.env().exists(files.path() + std::string(kNewPlace) + name);
    });
  });
}

HistoryResult<void> move_packs(RepositoryFiles& files, const std::vector<std::string>& packs) {
  for (const std::string& pack : packs) {
    // The index comes last, because it makes the pack visible.
    for (const char* suffix : kPackFiles) {
      const std::string name = std::string(kPacks) + pack + suffix;
      const std::string from = files.path() + std::string(kNewPlace) + name;
      if (!files.env().exists(from)) continue;
      const auto moved = files.env().rename_file(from, files.path() + name);
      if (!moved) return io_failed(moved.error());
    }
  }
  return files.sync_directory(files.path() + "/objects/pack");
}

/// Replaces all refs with `refs`. They are written as loose refs, except for the numerous
/// refs/conflicts entries, which are written to packed-refs.
HistoryResult<void> move_refs(RepositoryFiles& files,
                              const std::vector<std::pair<std::string, ObjectId>>& refs) {
  constexpr std::string_view kConflictRefs = "refs/conflicts/";
  const auto names = files.ref_names("refs/");
  if (!names) return tl::unexpected(names.error());
  std::map<std::string, ObjectId> conflicts;  // Sorted by name, as the "sorted" header requires.
  for (const auto& [name, id] : refs) {
    if (name.starts_with(kConflictRefs)) {
      conflicts[name] = id;
    } else if (auto done = files.write_ref(name, id); !done) {
      return done;
    }
  }
  for (const std::string& name : *names) {
    const std::string whole = "refs/" + name;
    const bool is_loose = files.env().exists(files.path() + '/' + whole);
    const bool remains =
        !whole.starts_with(kConflictRefs) &&
        std::ranges::find(refs, whole, &std::pair<std::string, ObjectId>::first) != refs.end();
    if (!is_loose || remains) continue;
    if (auto done = files.remove(whole); !done) return done;
  }
  std::string packed = "# pack-refs with: peeled fully-peeled sorted \n";
  for (const auto& [name, id] : conflicts) packed += id.hex() + ' ' + name + '\n';
  return files.change_packed_refs([&packed](std::string_view) { return packed; });
}

/// Deletes all object data except `packs`: old packs, the auxiliary files that git created for
/// them, and loose objects.
HistoryResult<void> remove_old_objects(RepositoryFiles& files,
                                       const std::vector<std::string>& packs) {
  if (auto done = files.remove_commit_graph(); !done) return done;
  // The index holds values too. The next writer rebuilds it.
  if (auto done = remove_all_in(files, std::string(kIndexFolder)); !done) return done;
  const auto names = files.pack_names();
  if (!names) return tl::unexpected(names.error());
  const auto remove = [&](bool indexes) -> HistoryResult<void> {
    for (const std::string& name : *names) {
      const bool is_new = std::ranges::find(packs, name.substr(0, name.rfind('.'))) != packs.end();
      if (is_new || name.ends_with(".idx") != indexes) continue;
      if (auto done = files.remove(std::string(kPacks).substr(1) + name); !done) return done;
    }
    return {};
  };
  // Delete the multi-pack index, then the pack indexes, then the packs. Git ignores a pack that has
  // no index.
  if (auto done = files.remove("objects/pack/multi-pack-index"); !done) return done;
  if (auto done = remove(true); !done) return done;
  if (auto done = remove(false); !done) return done;
  const auto folders = files.env().list_directory(files.path() + "/objects");
  if (!folders) return io_failed(folders.error());
  for (const std::string& folder : *folders) {
    if (folder.size() != 2) continue;
    if (auto done = remove_all_in(files, "objects/" + folder); !done) return done;
  }
  return files.sync_directory(files.path() + "/objects/pack");
}

}  // namespace

HistoryResult<bool> finish_rewrite(RepositoryFiles& files) {
  const auto text = files.read_own(kComplete);
  if (!text) return tl::unexpected(text.error());
  if (text->empty()) {
    if (auto done = remove_new_place(files); !done) return tl::unexpected(done.error());
    return false;
  }
  const NewHistory history = parse_new_history(*text);
  // If part of the new history has been deleted, discard the rewrite and keep the old history.
  if (!are_all_there(files, history.packs)) {
    if (auto done = files.remove("vxenstored/rewrite-state"); !done) {
      return tl::unexpected(done.error());
    }
    return finish_rewrite(files);
  }
  const auto take_place = [&]() -> HistoryResult<void> {
    if (auto done = move_packs(files, history.packs); !done) return done;
    if (auto done = move_refs(files, history.refs); !done) return done;
    if (auto done = files.write_own("last-seq", history.noted); !done) return done;
    if (auto done = remove_old_objects(files, history.packs); !done) return done;
    for (const char* name : {"vxenstored/obsolete", "vxenstored/repack-state"}) {
      if (auto done = files.remove(name); !done) return done;
    }
    return {};
  };
  if (auto done = take_place(); !done) return tl::unexpected(done.error());
  return true;
}

}  // namespace vxs::store
