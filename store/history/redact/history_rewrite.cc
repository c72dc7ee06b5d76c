#include "store/history/redact/history_rewrite.hh"

#include <algorithm>
#include <array>
#include <map>

#include "store/base/result.hh"
#include "store/base/text.hh"
#include "store/base/time_text.hh"
#include "store/history/format/commit_message.hh"
#include "store/history/format/damaged_directory.hh"
#include "store/history/format/epochs.hh"
#include "store/history/format/message_builder.hh"
#include "store/history/format/pack_group_times.hh"
#include "store/history/format/pin_names.hh"
#include "store/history/git/commit_object.hh"
#include "store/history/index/index_part.hh"
#include "store/history/redact/redacted_message.hh"
#include "store/history/refs/commit_window.hh"

namespace vxs::store {
namespace {

/// The directory, relative to the repository, that holds the new packs until all are written.
constexpr std::string_view kStagingDirectory = "/vxenstored/new";
constexpr std::string_view kPackDirectory = "/objects/pack/";
/// A file in vxenstored/ that describes the new history. Writing it commits the rewrite. Its lines
/// are "complete", "pack NAME", "ref ID NAME" and "last-seq TEXT".
constexpr std::string_view kRewriteStateFile = "rewrite-state";
constexpr std::array<const char*, 3> kPackSuffixes{".keep", ".pack", ".idx"};
constexpr std::size_t kNewPackMemory = 4U << 20U;
constexpr std::uint64_t kMaxNewPackBytes = 256U << 20U;
/// Large enough that PackCompactor treats the pack as full and does not compact it again.
constexpr std::size_t kMaxNewPackObjects = PackCompactor::kMaxObjects / 2 + 1;

Result<void> clear_directory(RepositoryFiles& files, const std::string& directory) {
  const std::string path = files.path() + '/' + directory;
  if (!files.env().exists(path)) return {};
  const auto names = VXS_TRY(files.env().list_directory(path));
  const std::string prefix = directory + '/';
  for (const std::string& name : names) VXS_TRY(files.remove(prefix + name));
  return {};
}

Result<void> clear_staging_directory(RepositoryFiles& files) {
  for (const char* directory : {"vxenstored/new/objects/pack", "vxenstored/new/vxenstored/tmp"}) {
    VXS_TRY(clear_directory(files, directory));
  }
  return {};
}

}  // namespace

HistoryRewrite::HistoryRewrite(RepositoryFiles& files, ObjectStore& objects,
                               const PackCompactor& compactor, Redaction redaction)
    : files_(files),
      staging_files_(files.env(), files.path() + std::string(kStagingDirectory), files.syncs()),
      objects_(objects),
      finder_(files, compactor),
      redaction_(std::move(redaction)),
      tree_redactor_(objects, redaction_),
      copier_(objects) {
  pack_.spool_to(staging_files_.spool("pack", kNewPackMemory));
  pack_.compress_commits();
}

Result<void> HistoryRewrite::open() {
  VXS_TRY(clear_staging_directory(files_));
  for (const char* directory : {"/objects/pack", "/vxenstored/tmp"}) {
    VXS_TRY(files_.env().make_directories(staging_files_.path() + directory));
  }
  return {};
}

Result<bool> HistoryRewrite::scan_refs() {
  refs_.clear();
  auto names = VXS_TRY(files_.ref_names("refs/"));
  // Sorting by length puts numbered refs in numeric order, so that the conflicts of one epoch are
  // adjacent and end up in the same pack.
  std::ranges::stable_sort(names, {}, &std::string::size);
  for (const std::string& name : names) {
    const auto commit = files_.read_ref("refs/" + name);
    // A ref that was created manually may not point to a readable commit. Such refs are dropped.
    if (!commit) continue;
    const auto parsed = read_commit(objects_, *commit, scratch_);
    if (!parsed) {
      // Dropping a branch or an epoch would delete its history, so damage halts the rewrite.
      const bool is_own = name == "heads/main" || name.starts_with("heads/rollup/") ||
                          ("refs/" + name).starts_with(kEpochRefPrefix);
      if (is_own && !commit->is_null()) return tl::unexpected(parsed.error());
      continue;
    }
    if (is_expired_ref(name, *parsed)) continue;
    refs_.push_back({new_ref_name("refs/" + name, parsed->message), *commit});
    referenced_commits_.insert(*commit);
    if (!rewritten_.contains(*commit)) tips_.push_back(*commit);
    if (!name.starts_with("conflicts/")) continue;
    referenced_commits_.insert(parsed->parents.begin(), parsed->parents.end());
  }
  return !tips_.empty();
}

bool HistoryRewrite::is_expired_ref(const std::string& name, const ParsedCommit& commit) {
  if (cutoff_.has_expired(commit)) return "refs/" + name != RepositoryFiles::kMain;
  if (!name.starts_with("conflicts/") || commit.parents.empty()) return false;
  // A failed transaction has the tree of its base. Keep it only if that base is retained, or has
  // become a snapshot. The latter is known at the next scan.
  const ObjectId& base = commit.parents.front();
  referenced_commits_.insert(base);
  const auto parsed = read_commit(objects_, base, branch_);
  return parsed && cutoff_.has_expired(*parsed) && !rewritten_.contains(base);
}

std::string HistoryRewrite::new_ref_name(const std::string& name, std::string_view message) {
  const DomId domid = domid_trailer(message);
  if (!name.starts_with(pin_ref(kCrashPinPrefix)) || !hides_vm_name(redaction_, domid)) return name;
  const std::string pin = crash_pin_name({}, domid, newest_seq_trailer(message));
  renamed_groups_[pin_pack_group(name.substr(kPinRefPrefix.size()))] = pin_pack_group(pin);
  return pin_ref(pin);
}

Result<bool> HistoryRewrite::step(std::size_t max_commits) {
  for (;; --max_commits) {
    max_commits = VXS_TRY(copier_.step(*this, max_commits));
    if (max_commits == 0) return false;
    if (!tips_.empty()) {
      copier_.start({.end = tips_.back()});
      tips_.pop_back();
      continue;
    }
    const bool has_new_refs = VXS_TRY(scan_refs());
    if (!has_new_refs) break;
  }
  VXS_TRY(finish());
  return true;
}

Result<CommitCopier::Selection> HistoryRewrite::select(const ObjectId& id,
                                                       const Result<ParsedCommit>& commit) {
  if (rewritten_.contains(id)) return CommitCopier::Selection{};
  if (!commit) return tl::unexpected(commit.error());
  if (cutoff_.has_expired(*commit)) return CommitCopier::Selection{.is_selected = true};
  const std::int64_t time = cutoff_.time_of(*commit);
  oldest_time_ = std::min(time, oldest_time_.value_or(time));
  return CommitCopier::Selection{.is_selected = true, .next = first_parent_of(*commit)};
}

Result<void> HistoryRewrite::copy(const ObjectId& id) {
  std::string text;
  const auto commit = VXS_TRY(read_commit(objects_, id, text));
  if (cutoff_.has_expired(commit)) return write_snapshot(id, commit);
  if (commit.parents.size() < 2) return write_commit(id, text, commit, {});
  const ObjectId second_parent = commit.parents[1];
  const auto branch = VXS_TRY(read_commit(objects_, second_parent, branch_));
  const bool has_base = branch.parents.empty() || rewritten_.contains(branch.parents.front());
  if (!has_base) {
    // The transaction's commit is dropped, so the merge takes its message, which lists the changes.
    // Otherwise a later redaction could not tell which value the subject shows.
    ParsedCommit merge = commit;
    merge.message = branch.message;
    return write_commit(id, text, merge, {});
  }
  if (!rewritten_.contains(second_parent)) {
    VXS_TRY(write_commit(second_parent, branch_, branch, {}));
  }
  return write_commit(id, text, commit, branch.message);
}

Result<void> HistoryRewrite::write_snapshot(const ObjectId& id, const ParsedCommit& commit) {
  // As in EpochCopy, the name of a pin keeps its copy independent of the other pins.
  const auto found = VXS_TRY(finder_.find(id));
  const std::string group = found.value_or("");
  const std::string reason = (group.starts_with(kPinGroupPrefix) ? group + ": " : "") +
                             "earlier history expired (max-age)";
  const std::string message = make_snapshot_message(
      {.seq = newest_seq_trailer(commit.message),
       .has_commit = true,
       .time_us = time_trailer(commit.message).value_or(commit.author_time * kSecondUs),
       .reason = reason,
       .boot_id = boot_id_trailer(commit.message)});
  const std::string daemon = format_daemon_identity(commit.host);
  std::string text;
  append_commit(text, {.tree = commit.tree,
                       .parents = {},
                       .author = daemon,
                       .author_time = commit.author_time,
                       .committer = daemon,
                       .committer_time = commit.committer_time,
                       .message = message});
  return write_commit(id, text, *parse_commit(text), {});
}

Result<void> HistoryRewrite::write_commit(const ObjectId& id, const std::string& text,
                                          const ParsedCommit& commit,
                                          std::string_view branch_message) {
  VXS_TRY(choose_pack(id));
  // Write only the objects that differ from the parent's tree. The parent's objects are kept for at
  // least as long as this commit.
  const auto parent =
      commit.parents.empty() ? rewritten_.end() : rewritten_.find(commit.parents[0]);
  if (parent == rewritten_.end()) {
    tree_redactor_.reset();
  } else if (tree_redactor_.last() != parent->second.tree) {
    VXS_TRY(tree_redactor_.redact(parent->second.tree, nullptr));
  }
  const auto tree = VXS_TRY(tree_redactor_.redact(commit.tree, &pack_));
  std::string out = "tree " + tree.hex() + '\n';
  for (const ObjectId& old_parent : commit.parents) {
    // If a transaction's base has been evicted, its branch commit is dropped and only the merge
    // remains.
    if (const auto rewritten = rewritten_.find(old_parent); rewritten != rewritten_.end()) {
      out += "parent " + rewritten->second.commit.hex() + '\n';
    }
  }
  const std::size_t author_offset = text.find("\nauthor ") + 1;
  const std::size_t message_offset = text.find("\n\n") + 2;
  out += text.substr(author_offset, message_offset - author_offset);
  out += redacted_message(commit.message, redaction_, branch_message);
  if (commit.parents.empty()) {  // The first commit of a pin's copy names the pack group.
    for (const auto& [old_name, new_name] : renamed_groups_) {
      const std::size_t position = out.find(old_name + ':');
      if (position != std::string::npos) out.replace(position, old_name.size(), new_name);
    }
  }
  const ObjectId rewritten = objects_.hasher().hash(ObjectType::kCommit, out);
  pack_.add(rewritten, ObjectType::kCommit, out);
  if (pack_.failure()) return tl::unexpected(*pack_.failure());
  record_rewritten(id, {rewritten, commit.tree});
  return {};
}

Result<void> HistoryRewrite::choose_pack(const ObjectId& id) {
  auto group = VXS_TRY(finder_.find(id));
  std::string name = group.value_or("");
  if (const auto renamed = renamed_groups_.find(name); renamed != renamed_groups_.end()) {
    name = renamed->second;
  }
  const bool is_full =
      pack_.bytes() >= kMaxNewPackBytes || pack_.object_count() >= kMaxNewPackObjects;
  if (name == pack_group_ && !is_full) return {};
  VXS_TRY(flush());
  pack_group_ = std::move(name);
  return {};
}

void HistoryRewrite::record_rewritten(const ObjectId& id, const RewrittenCommit& rewritten) {
  rewritten_[id] = rewritten;
  const bool is_individual = pack_group_.empty() || pack_group_.starts_with(kEpochGroupPrefix);
  if (!is_individual || referenced_commits_.contains(id)) return;
  eviction_order_.push_back(id);
  if (eviction_order_.size() <= 2 * CommitWindow::kCapacity) return;
  if (!referenced_commits_.contains(eviction_order_.front()))
    rewritten_.erase(eviction_order_.front());
  eviction_order_.pop_front();
}

Result<void> HistoryRewrite::flush() {
  if (pack_.object_count() == 0) return {};
  const auto finished = VXS_TRY(pack_.finish(objects_.hasher()));
  VXS_TRY(staging_files_.publish_pack(finished, pack_group_));
  packs_.push_back("pack-" + finished.pack.checksum.hex());
  bytes_ += finished.pack.size;
  pack_.reset();
  return {};
}

Result<void> HistoryRewrite::finish() {
  VXS_TRY(flush());
  std::string text = "complete\n";
  for (const std::string& pack : packs_) text += "pack " + pack + '\n';
  for (const Ref& ref : refs_) {
    text += "ref " + rewritten_.at(ref.commit).commit.hex() + ' ' + ref.name + '\n';
  }
  // The first line describes the head of `main`: "<head> <seq> <boot>".
  const auto last_seq_text = VXS_TRY(files_.read_verified_state("last-seq"));
  const auto head = ObjectId::from_hex(last_seq_text.substr(0, last_seq_text.find(' ')));
  if (const auto rewritten = head ? rewritten_.find(*head) : rewritten_.end();
      rewritten != rewritten_.end()) {
    const std::size_t space = last_seq_text.find(' ');
    text += "last-seq " + rewritten->second.commit.hex() +
            last_seq_text.substr(space, last_seq_text.find('\n', space) + 1 - space);
  }
  return files_.write_state(kRewriteStateFile, text);
}

namespace {

struct NewHistory {
  std::vector<std::string> packs;
  std::vector<std::pair<std::string, ObjectId>> refs;
  std::string last_seq_text;
};

NewHistory parse_new_history(const std::string& text) {
  NewHistory history;
  for (std::string_view line : split_lines(text)) {
    const std::string_view kind = consume_until(line, ' ');
    if (kind == "pack") history.packs.emplace_back(line);
    if (kind == "last-seq") history.last_seq_text = std::string(line) + '\n';
    if (kind != "ref") continue;
    const auto id = ObjectId::from_hex(consume_until(line, ' '));
    if (id) history.refs.emplace_back(line, *id);
  }
  return history;
}

/// Returns true if every file of every pack is in either its final or its staging directory.
bool all_packs_exist(RepositoryFiles& files, const std::vector<std::string>& packs) {
  return std::ranges::all_of(packs, [&files](const std::string& pack) {
    return std::ranges::all_of(kPackSuffixes, [&](const char* suffix) {
      const std::string name = std::string(kPackDirectory) + pack + suffix;
      return files.env().exists(files.path() + name) ||
             files.env().exists(files.path() + std::string(kStagingDirectory) + name);
    });
  });
}

Result<void> move_packs(RepositoryFiles& files, const std::vector<std::string>& packs) {
  for (const std::string& pack : packs) {
    // Move the .idx file last, because git sees a pack as soon as its index exists.
    for (const char* suffix : kPackSuffixes) {
      const std::string name = std::string(kPackDirectory) + pack + suffix;
      const std::string from = files.path() + std::string(kStagingDirectory) + name;
      if (!files.env().exists(from)) continue;
      VXS_TRY(files.env().rename_file(from, files.path() + name));
    }
  }
  return files.sync_directory(files.path() + "/objects/pack");
}

/// Replaces all refs with `refs`. They are written as loose refs, except for the numerous
/// refs/conflicts entries, which are written to packed-refs.
Result<void> move_refs(RepositoryFiles& files,
                       const std::vector<std::pair<std::string, ObjectId>>& refs) {
  constexpr std::string_view kConflictRefs = "refs/conflicts/";
  const auto names = VXS_TRY(files.ref_names("refs/"));
  std::map<std::string, ObjectId> conflicts;  // Sorted by name, as the "sorted" header requires.
  for (const auto& [name, id] : refs) {
    if (name.starts_with(kConflictRefs)) {
      conflicts[name] = id;
    } else {
      VXS_TRY(files.write_ref(name, id));
    }
  }
  for (const std::string& name : names) {
    const std::string full_name = "refs/" + name;
    const bool is_loose = files.env().exists(files.path() + '/' + full_name);
    const bool keep =
        !full_name.starts_with(kConflictRefs) &&
        std::ranges::find(refs, full_name, &std::pair<std::string, ObjectId>::first) != refs.end();
    if (!is_loose || keep) continue;
    VXS_TRY(files.remove(full_name));
  }
  std::string packed = "# pack-refs with: peeled fully-peeled sorted \n";
  for (const auto& [name, id] : conflicts) packed += id.hex() + ' ' + name + '\n';
  return files.change_packed_refs([&packed](std::string_view) { return packed; });
}

/// Deletes all object data except `packs`: old packs, the auxiliary files that git created for
/// them, and loose objects.
Result<void> remove_old_objects(RepositoryFiles& files, const std::vector<std::string>& packs) {
  VXS_TRY(files.remove_commit_graph());
  // Delete the commit index, because it may contain the values that were redacted. The next writer
  // rebuilds it.
  VXS_TRY(clear_directory(files, std::string(kIndexDirectory)));
  const auto names = VXS_TRY(files.pack_names());
  const auto remove = [&](bool indexes) -> Result<void> {
    for (const std::string& name : names) {
      const bool is_new = std::ranges::find(packs, name.substr(0, name.rfind('.'))) != packs.end();
      if (is_new || name.ends_with(".idx") != indexes) continue;
      VXS_TRY(files.remove(std::string(kPackDirectory).substr(1) + name));
    }
    return {};
  };
  // Delete the multi-pack index, then the pack indexes, then the packs. Git ignores a pack that has
  // no index.
  VXS_TRY(files.remove("objects/pack/multi-pack-index"));
  VXS_TRY(remove(true));
  VXS_TRY(remove(false));
  const auto directories = VXS_TRY(files.env().list_directory(files.path() + "/objects"));
  for (const std::string& directory : directories) {
    if (directory.size() != 2) continue;
    VXS_TRY(clear_directory(files, "objects/" + directory));
  }
  // Damaged packs cannot be rewritten.
  VXS_TRY(DamagedDirectory(files).discard_history());
  return files.sync_directory(files.path() + "/objects/pack");
}

/// Removes the start times of the pins that were renamed, because they include the old names.
Result<void> remove_times_of_missing_pins(RepositoryFiles& files) {
  PackGroupTimes times(files);
  VXS_TRY(times.open());
  const auto text = VXS_TRY(files.read_state(PackGroupTimes::kFile));
  for (const auto& [group, time] : parse_pack_group_times(text)) {
    if (!group.starts_with(kPinGroupPrefix)) continue;
    const auto commit = VXS_TRY(files.read_ref(pin_ref(group.substr(kPinGroupPrefix.size()))));
    if (commit.is_null()) VXS_TRY(times.remove(group));
  }
  return {};
}

}  // namespace

Result<bool> finish_rewrite(RepositoryFiles& files) {
  const auto text = VXS_TRY(files.read_state(kRewriteStateFile));
  if (text.empty()) {
    VXS_TRY(clear_staging_directory(files));
    return false;
  }
  const NewHistory history = parse_new_history(text);
  // If part of the new history has been deleted, discard the rewrite and keep the old history.
  if (!all_packs_exist(files, history.packs)) {
    VXS_TRY(files.remove("vxenstored/rewrite-state"));
    return finish_rewrite(files);
  }
  VXS_TRY(move_packs(files, history.packs));
  VXS_TRY(move_refs(files, history.refs));
  VXS_TRY(files.write_state("last-seq", history.last_seq_text));
  VXS_TRY(remove_old_objects(files, history.packs));
  VXS_TRY(remove_times_of_missing_pins(files));
  for (const char* name : {"vxenstored/obsolete", "vxenstored/repack-state"}) {
    VXS_TRY(files.remove(name));
  }
  return true;
}

}  // namespace vxs::store
