#include "store/history/reader/check.hh"

#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <memory>
#include <optional>
#include <unordered_set>
#include <utility>
#include <vector>

#include "protocol/escape.hh"
#include "store/base/text.hh"
#include "store/history/format/complete_part.hh"
#include "store/history/format/git_path.hh"
#include "store/history/format/meta_file.hh"
#include "store/history/format/state_files.hh"
#include "store/history/format/watch_log.hh"
#include "store/history/git/pack_file.hh"
#include "store/history/git/repository_files.hh"
#include "store/history/reader/revision.hh"
#include "store/history/reader/revision_lookup.hh"
#include "store/history/reader/tree_view.hh"

namespace vxs::store::reader {
namespace {

constexpr const char* kCorruptAdvice =
    "fetch the object from a mirror of this repository; no Xenstore data is lost";
constexpr const char* kRepairAdvice =
    "check the disk, then run 'vxs fsck --repair' to set the damaged epoch aside; no Xenstore data "
    "is lost";
constexpr const char* kIndexAdvice =
    "delete the file, and do not use --trust-index until then; the daemon rebuilds its own index";
constexpr const char* kStateAdvice =
    "restart the daemon, which replaces the file; a copy does not need it";
constexpr const char* kIncompleteAdvice =
    "make another copy if you can; queries and the daemon use the complete commits of this one";
constexpr const char* kModifiedAdvice =
    "a program other than vxenstored modified the repository; run 'vxs stop', move the repository "
    "aside (keep it as evidence) and start the daemon again; it creates a new history from the "
    "current tree";

class Checker {
 public:
  Checker(const Repository& repository, const std::function<void(const Finding&)>& report)
      : repository_(repository), report_(report) {}

  CheckCounts run() {
    BranchHeads heads;
    for (const BranchIndex branch : kBranches) {
      const auto head = files_.read_ref(branch_ref(branch));
      if (!head) add_finding(head.error().message, kStateAdvice);
      heads[branch] = head.value_or(ObjectId{});
    }
    epochs_ = read_epochs(files_).value_or(std::vector<Epoch>());
    const auto shallow = files_.read_shallow();
    if (!shallow) add_finding(shallow.error().message, kStateAdvice);
    boundaries_ = shallow.value_or(std::set<ObjectId>());
    if (const CompletePart* const part = repository_.complete_part()) {
      add_finding(describe_complete_part(repository_), kIncompleteAdvice);
      heads = part->head.heads;
      epochs_ = part->epochs;
      boundaries_ = part->links.shallow;
    }
    check_epochs(heads);
    for (const BranchIndex branch : kBranches) check_chain(heads[branch], branch == kMainBranch);
    check_other_refs();
    check_chain(repository_.failed_head().value_or(ObjectId{}), false);  // It may be generated.
    check_packs();
    check_state_files();
    check_index();
    return counts_;
  }

 private:
  enum class TreeKind : std::uint8_t { kDirectory, kBucket, kSpecial, kPlainFiles };
  struct PendingTree {
    ObjectId id;
    TreeKind kind = TreeKind::kDirectory;
  };

  void add_finding(std::string message, const char* advice) {
    if (current_epoch_ != 0) {
      if (has_expired(current_epoch_)) return;
      message.insert(0, fmt::format("epoch {}: ", current_epoch_));
      if (advice == kCorruptAdvice) {
        counts_.damaged_epochs.insert(current_epoch_);
        advice = kRepairAdvice;
      }
    }
    if (current_ref_) {
      // The daemon may have deleted the commits of this ref since the check began.
      const auto target = repository_.ref(current_ref_->name);
      if (target.value_or(ObjectId{}) != current_ref_->target) return;
      message.insert(0, current_ref_->name + ": ");
    }
    report_({std::move(message), advice});
  }

  /// Returns true if the daemon has removed the epoch since the check began.
  bool has_expired(EpochNumber number) {
    if (repository_.complete_part() != nullptr) return false;
    const auto epochs = read_epochs(files_).value_or(epochs_);
    const auto epoch = std::ranges::find(epochs, number, &Epoch::number);
    return epoch == epochs.end() || epoch->is_set_aside;
  }

  /// Checks each epoch separately, so that damage in one does not hide the older ones.
  void check_epochs(const BranchHeads& heads) {
    for (const Epoch& epoch : epochs_) {
      if (epoch.is_set_aside || epoch.awaits_snapshot()) continue;
      current_epoch_ = epoch.number;
      for (const BranchIndex branch : kBranches) {
        check_epoch_start(epoch.start.heads[branch]);
        check_chain(&epoch == &epochs_.back() ? heads[branch] : epoch.end.heads[branch],
                    branch == kMainBranch);
      }
    }
    current_epoch_ = 0;
  }

  void check_epoch_start(const ObjectId& start) {
    if (start.is_null() || chain_commits_.contains(start) || !boundaries_.insert(start).second)
      return;
    // During an expiry, the daemon updates `shallow` just before it deletes the parent.
    const auto commit = read_commit(repository_, start);
    if (!commit || commit->parents.empty() || read_commit(repository_, commit->parents[0]) ||
        files_.read_shallow().value_or(boundaries_).contains(start))
      return;
    add_finding(fmt::format("the file shallow lacks the boundary {}", start.hex()), kStateAdvice);
  }

  /// Follows first parents until a boundary or a commit that has already been checked. Then does
  /// the same from the bases of the transactions that it found.
  void check_chain(const ObjectId& head, bool is_main) {
    check_first_parents(head, is_main);
    while (!bases_.empty()) {
      for (const ObjectId& base : std::exchange(bases_, {})) {
        if (!chain_commits_.contains(base)) check_first_parents(base, true);
      }
    }
  }

  void check_first_parents(ObjectId id, bool is_main) {
    HistoryCommit child;
    while (!id.is_null()) {
      const bool is_new = chain_commits_.insert(id).second;
      // Unlike read_commit(), this does not depend on other objects.
      auto commit = read_commit_text(repository_, id).and_then([&](const std::string& text) {
        return parse_commit(id, text);
      });
      if (!commit && is_new) add_finding(commit.error().message, kCorruptAdvice);
      if (!commit) return;
      if (!child.id.is_null()) check_order(*commit, child);
      if (!is_new) return;
      check_commit(*commit);
      if (boundaries_.contains(id)) commit->parents.clear();
      // Clones and archives have `failed` under other names, so recognise it by its empty tree.
      const bool is_link = !is_main && commit->tree == empty_tree_;
      if (commit->is_merge()) check_transaction(*commit, is_link);
      if (!is_link) {
        ++counts_.commits;
        check_tree(commit->tree);
      }
      id = commit->parents.empty() ? ObjectId{} : commit->parents.front();
      child = *std::move(commit);
    }
  }

  void check_commit(const HistoryCommit& commit) {
    if (commit.message.newest_seq() == 0) {
      add_finding(fmt::format("commit {} has no sequence number", commit.id.hex()),
                  kModifiedAdvice);
    }
    if (commit.parents.size() > 2) {
      add_finding(fmt::format("commit {} has {} parents", commit.id.hex(), commit.parents.size()),
                  kModifiedAdvice);
    }
  }

  void check_order(const HistoryCommit& parent, const HistoryCommit& child) {
    const bool is_after_seq = !child.message.seq;
    if (parent.message.newest_seq() > child.message.newest_seq() ||
        (!is_after_seq && parent.message.newest_seq() == child.message.newest_seq())) {
      add_finding(
          fmt::format("commit {} (#{}) is out of order with its parent {} (#{})", child.id.hex(),
                      child.message.newest_seq(), parent.id.hex(), parent.message.newest_seq()),
          kModifiedAdvice);
    }
    if (parent.committer_time > child.latest_time && child.tree != empty_tree_) {
      add_finding(
          fmt::format("commit {} is older than its parent {}", child.id.hex(), parent.id.hex()),
          kModifiedAdvice);
    }
  }

  void check_transaction(const HistoryCommit& merge, bool has_failed) {
    const auto branch = read_commit(repository_, merge.parents[1]);
    if (!branch) return add_finding(branch.error().message, kCorruptAdvice);
    ++(has_failed ? counts_.conflicts : counts_.commits);
    const bool is_boundary = boundaries_.contains(branch->id);
    if (branch->seq() != merge.seq() || (!is_boundary && branch->parents.size() != 1) ||
        branch->is_failed_transaction() != has_failed) {
      add_finding(fmt::format("commit {} is not the transaction that belongs to merge {}",
                              branch->id.hex(), merge.id.hex()),
                  kModifiedAdvice);
    }
    check_tree(branch->tree);
    if (!is_boundary && !branch->parents.empty()) bases_.push_back(branch->parents.front());
  }

  void check_other_refs() {
    const auto names = files_.ref_names("refs/");
    if (!names) return add_finding(names.error().message, kCorruptAdvice);
    for (const std::string& suffix : *names) {
      const std::string name = "refs/" + suffix;
      // A clone has the symbolic ref refs/remotes/origin/HEAD.
      const bool is_symbolic = name.starts_with("refs/remotes/") && name.ends_with("/HEAD");
      if (name == branch_ref(kMainBranch) || name == branch_ref(kFailedBranch) || is_symbolic)
        continue;
      const auto target = files_.read_ref(name);
      if (!target) add_finding(target.error().message, kCorruptAdvice);
      if (!target || target->is_null()) continue;
      current_ref_ = {name, *target};
      if (!name.starts_with("refs/tags/") || !repository_.object(*target, GIT_OBJECT_TAG)) {
        check_chain(*target, false);
      }
      current_ref_.reset();
    }
    const std::string packed = files_.read_packed_refs().value_or("");
    for (std::string_view line : split_lines(packed)) {
      if (line.starts_with("# pack-refs with: ") || line.starts_with('^')) continue;
      if (ObjectId::from_hex(consume_until(line, ' ')) && line.starts_with("refs/")) continue;
      add_finding("packed-refs has an invalid line", kStateAdvice);
    }
  }

  /// Returns the epoch that needs this pack, or 0.
  EpochNumber find_pack_owner(const std::string& pack) {
    if (files_.read_state("obsolete").value_or("").find(pack) != std::string::npos) return 0;
    const auto owner = std::ranges::find_if(
        epochs_, [&](const Epoch& epoch) { return epoch.owns(parse_epoch_file(pack).epoch); });
    return owner == epochs_.end() ? 0 : owner->number;
  }

  void check_packs() {
    ObjectHasher hasher;
    bool are_intact = true;
    for (const std::string& name : files_.pack_names().value_or(std::vector<std::string>())) {
      if (!name.ends_with(".idx")) continue;
      const std::string pack = name.substr(0, name.rfind('.'));
      const auto result = verify_pack(*env_, files_.path() + "/objects/pack/" + pack, hasher);
      // The daemon may have just deleted the pack.
      if (result || result.error().code == ENOENT) continue;
      if (std::exchange(are_intact, false)) counts_.damaged_epochs.clear();
      const Error& error = result.error();
      if (error.kind == Error::Kind::kDamaged || error.code == EIO)
        current_epoch_ = find_pack_owner(pack);
      add_finding(error.message, kCorruptAdvice);
      current_epoch_ = 0;
    }
  }

  void check_state_files() {
    for (const std::string_view name : kStateFiles) {
      check_checksum("vxenstored/" + std::string(name));
    }
    check_checksum(std::string(kPendingWatchesFile));
  }

  void check_checksum(const std::string& name) {
    const auto file = files_.read_checked(name);
    if (!file) return add_finding(file.error().message, kStateAdvice);
    if (file->is_corrupt()) {
      add_finding(fmt::format("corrupt file {}: wrong checksum", name), kStateAdvice);
    }
  }

  /// Checks the index files that a query can use, which are those named after a reachable commit.
  void check_index() {
    const std::string directory = files_.path() + '/' + std::string(kIndexDirectory);
    for (const std::string& name :
         env_->list_directory(directory).value_or(std::vector<std::string>())) {
      const ObjectId newest = parse_epoch_file(name).id;
      if (!chain_commits_.contains(newest)) continue;
      // Queries ignore the part of an epoch whose last commit only the next epoch has.
      if (repository_.complete_part() != nullptr && repository_.shallow().contains(newest))
        continue;
      const auto bytes = env_->read_file(fmt::format("{}/{}", directory, name));
      if (!bytes || matches_commits(*bytes, newest).value_or(true)) continue;
      add_finding(fmt::format("index file {}/{} does not match the commits", kIndexDirectory, name),
                  kIndexAdvice);
    }
  }

  /// Builds the index part again and compares it. Fails if an object is unreadable, which the other
  /// checks report.
  Result<bool> matches_commits(const std::string& bytes, ObjectId id) {
    const auto part = IndexPart::parse(bytes);
    if (!part) return false;
    IndexBuilder builder(
        [this](const ObjectId& object, ObjectType type, std::string& out) -> Result<void> {
          out = VXS_TRY(repository_.object(object, static_cast<git_object_t>(type)));
          return {};
        });
    while (builder.size() < part->size() && !id.is_null()) {
      if (boundaries_.contains(id)) return false;  // Its change has expired.
      const auto text = VXS_TRY(repository_.object(id, GIT_OBJECT_COMMIT));
      const ChainCommit commit = VXS_TRY(builder.add(id, text));
      id = commit.parent;
    }
    return builder.encode() == bytes;
  }

  void check_tree(const ObjectId& root) {
    push(root, TreeKind::kDirectory);
    while (!pending_.empty()) {
      const PendingTree pending = pending_.back();
      pending_.pop_back();
      ++counts_.trees;
      const auto tree = repository_.tree(pending.id);
      if (!tree) {
        add_finding(tree.error().message, kCorruptAdvice);
        continue;
      }
      if (pending.kind == TreeKind::kSpecial) {
        check_special(*tree, pending.id);
      } else if (pending.kind == TreeKind::kPlainFiles) {
        check_plain_files(*tree);
      } else {
        check_directory(*tree, pending);
      }
    }
  }

  void push(const ObjectId& id, TreeKind kind) {
    if (seen_.insert(id).second) pending_.push_back({id, kind});
  }

  void check_special(std::string_view tree, const ObjectId& id) {
    (void)for_each_entry(tree, [&](const TreeEntry& entry) {
      if (entry.mode == EntryMode::kDirectory) return push(entry.id, TreeKind::kPlainFiles);
      const auto file = repository_.blob(entry.id);
      if (!file) {
        add_finding(file.error().message, kCorruptAdvice);
      } else if (entry.name == "watch-log") {
        if (WatchLogHeader::parse(*file)) return;
        add_finding(fmt::format("tree {}: invalid watch log", id.hex()), kModifiedAdvice);
      } else if (entry.name != "stale" &&
                 (!file->ends_with('\n') ||
                  !parse_permissions(std::string_view(*file).substr(0, file->size() - 1)))) {
        add_finding(fmt::format("tree {}: invalid permissions in {}", id.hex(),
                                protocol::escaped(entry.name)),
                    kModifiedAdvice);
      }
    });
  }

  /// Checks a directory in `.special`, or one of its buckets.
  void check_plain_files(std::string_view tree) {
    (void)for_each_entry(tree, [&](const TreeEntry& entry) {
      if (entry.mode == EntryMode::kDirectory) return push(entry.id, TreeKind::kPlainFiles);
      if (!seen_.insert(entry.id).second) return;
      if (const auto file = repository_.blob(entry.id); !file)
        add_finding(file.error().message, kCorruptAdvice);
    });
  }

  void check_directory(std::string_view tree, const PendingTree& pending) {
    std::string meta;
    if (const auto entry = find_entry(tree, ".meta")) {
      const auto file = repository_.blob(entry->id);
      if (!file) return add_finding(file.error().message, kCorruptAdvice);
      meta = *file;
    }
    const auto require_line = [&](std::string_view name) {
      const auto line = find_meta_line(meta, name);
      if (line && parse_permissions(line->permissions)) return;
      add_finding(fmt::format("tree {}: missing or invalid .meta entry for {}", pending.id.hex(),
                              protocol::escaped(name)),
                  kModifiedAdvice);
    };
    if (pending.kind == TreeKind::kDirectory) require_line(".");
    const bool is_valid = for_each_entry(tree, [&](const TreeEntry& entry) {
      if (entry.name == ".meta") return;
      if (entry.mode != EntryMode::kDirectory) {
        if (entry.name != ".value") require_line(entry.name);
        check_value(entry);
      } else if (entry.name == ".special") {
        push(entry.id, TreeKind::kSpecial);
      } else {
        push(entry.id, is_bucket_name(entry.name) ? TreeKind::kBucket : TreeKind::kDirectory);
      }
    });
    if (!is_valid)
      add_finding(fmt::format("cannot parse tree {}", pending.id.hex()), kCorruptAdvice);
  }

  void check_value(const TreeEntry& entry) {
    if (!seen_.insert(entry.id).second) return;
    ++counts_.blobs;
    const auto value = read_value(repository_, entry.id, entry.mode == EntryMode::kEscaped);
    if (!value) add_finding(value.error().message, kCorruptAdvice);
  }

  const Repository& repository_;
  const std::function<void(const Finding&)>& report_;
  CheckCounts counts_;
  std::unordered_set<ObjectId, ObjectIdHash> seen_;
  std::vector<PendingTree> pending_;
  std::unordered_set<ObjectId, ObjectIdHash> chain_commits_;
  std::vector<ObjectId> bases_;
  std::vector<Epoch> epochs_;
  std::set<ObjectId> boundaries_;
  const ObjectId empty_tree_ = ObjectHasher().hash(ObjectType::kTree, "");
  EpochNumber current_epoch_ = 0;          // The epoch being checked, if any.
  std::optional<GitRefName> current_ref_;  // The ref being checked, unless it is a branch.
  std::unique_ptr<Env> env_ = make_posix_env();
  RepositoryFiles files_{*env_, repository_.path(), false};
};

}  // namespace

std::string describe_complete_part(const Repository& repository) {
  const CompletePart& part = *repository.complete_part();
  const auto head = read_commit_head(repository, part.head.heads[kMainBranch]);
  std::string text = "this history is incomplete, like a copy made while the daemon was writing";
  if (head) {
    text += fmt::format("; its newest complete commit is #{} at {}", head->seq,
                        format_local_time(head->time_us));
  }
  for (const MissingPeriod& period : part.lost_periods)
    text += fmt::format("; #{}..#{} are missing", period.first, period.last);
  for (const std::string& name : part.lost_pins)
    text += fmt::format("; {} is missing", protocol::escaped(name));
  return text;
}

CheckCounts check_history(const Repository& repository,
                          const std::function<void(const Finding&)>& report) {
  return Checker(repository, report).run();
}

}  // namespace vxs::store::reader
