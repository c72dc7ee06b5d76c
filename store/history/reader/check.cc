#include "store/history/reader/check.hh"

#include <fmt/format.h>

#include <cerrno>
#include <memory>
#include <optional>
#include <unordered_set>
#include <utility>
#include <vector>

#include "protocol/escape.hh"
#include "store/base/text.hh"
#include "store/history/format/git_path.hh"
#include "store/history/format/meta_file.hh"
#include "store/history/format/state_files.hh"
#include "store/history/git/pack_file.hh"
#include "store/history/git/repository_files.hh"
#include "store/history/reader/revision_lookup.hh"
#include "store/history/reader/tree_view.hh"

namespace vxs::store::reader {
namespace {

constexpr const char* kCorruptAdvice =
    "fetch the object from a mirror of this repository, or wait for it to expire; the daemon sets "
    "damage aside if it prevents new commits, and no Xenstore data is lost";
constexpr const char* kIndexAdvice =
    "delete the file, and do not use --trust-index until then; the daemon rebuilds its own index";
constexpr const char* kStateAdvice =
    "restart the daemon, which corrects or replaces the file; a copy does not need it";
constexpr const char* kModifiedAdvice =
    "a program other than vxenstored modified the repository; stop the daemon, move the repository "
    "aside (keep it as evidence) and start the daemon again; it creates a new history from the "
    "current tree";

class Checker {
 public:
  Checker(const Repository& repository, const std::function<void(const Finding&)>& report)
      : repository_(repository), report_(report) {}

  CheckCounts run() {
    const auto head = repository_.main_head();
    if (head) {
      check_chain(*head);
    } else if (head.error().kind != Error::Kind::kNotFound) {
      add_finding(head.error().message, kCorruptAdvice);
    }
    check_other_refs();
    check_packs();
    check_state_files();
    check_index();
    return counts_;
  }

 private:
  enum class TreeKind : std::uint8_t { kDirectory, kBucket, kSpecial, kDomains };
  struct PendingTree {
    ObjectId id;
    TreeKind kind = TreeKind::kDirectory;
  };

  void add_finding(std::string message, const char* advice) {
    if (current_ref_) {
      // The daemon may have deleted the commits of this ref since the check began.
      const auto target = repository_.ref(current_ref_->name);
      if (target.value_or(ObjectId{}) != current_ref_->target) return;
      message.insert(0, current_ref_->name + ": ");
    }
    report_({std::move(message), advice});
  }

  /// Follows first parents until a commit that has already been checked.
  void check_chain(ObjectId id) {
    HistoryCommit child;
    while (!id.is_null()) {
      const auto commit = read_commit(repository_, id);
      if (!commit) return add_finding(commit.error().message, kCorruptAdvice);
      const bool is_new = chain_commits_.insert(id).second;
      if (is_new) check_commit(*commit);
      if (!child.id.is_null()) check_order(*commit, child);
      if (!is_new) return;
      ++counts_.commits;
      if (commit->is_merge()) check_branch(*commit);
      check_tree(commit->tree);
      child = *commit;
      id = commit->parents.empty() ? ObjectId{} : commit->parents.front();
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
    if (parent.committer_time > child.committer_time) {
      add_finding(
          fmt::format("commit {} is older than its parent {}", child.id.hex(), parent.id.hex()),
          kModifiedAdvice);
    }
  }

  void check_branch(const HistoryCommit& merge) {
    const auto branch = read_commit(repository_, merge.parents[1]);
    if (!branch) return add_finding(branch.error().message, kCorruptAdvice);
    ++counts_.commits;
    if (branch->seq() != merge.seq() || branch->parents.size() != 1) {
      add_finding(fmt::format("commit {} is not the transaction that belongs to merge {}",
                              branch->id.hex(), merge.id.hex()),
                  kModifiedAdvice);
    }
    check_tree(branch->tree);
  }

  void check_other_refs() {
    const auto names = files_.ref_names("refs/");
    if (!names) return add_finding(names.error().message, kCorruptAdvice);
    for (const std::string& suffix : *names) {
      const std::string name = "refs/" + suffix;
      // A clone has the symbolic ref refs/remotes/origin/HEAD.
      const bool is_symbolic = name.starts_with("refs/remotes/") && name.ends_with("/HEAD");
      if (name == RepositoryFiles::kMain || is_symbolic) continue;
      const auto target = files_.read_ref(name);
      if (!target) add_finding(target.error().message, kCorruptAdvice);
      if (!target || target->is_null()) continue;
      current_ref_ = {name, *target};
      if (name.starts_with("refs/conflicts/")) {
        check_conflict(*current_ref_);
      } else if (!name.starts_with("refs/tags/") || !repository_.object(*target, GIT_OBJECT_TAG)) {
        check_chain(*target);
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

  void check_conflict(const GitRefName& ref) {
    const auto commit = read_commit(repository_, ref.target);
    if (!commit) return add_finding(commit.error().message, kCorruptAdvice);
    ++counts_.conflicts;
    if (ref.name != fmt::format("refs/conflicts/{}", commit->seq())) {
      report_({fmt::format("{} points to commit {}, which is #{}", ref.name, commit->id.hex(),
                           commit->seq()),
               kModifiedAdvice});
    }
    check_tree(commit->tree);
    if (!commit->parents.empty()) check_chain(commit->parents.front());
  }

  void check_packs() {
    ObjectHasher hasher;
    for (const std::string& name : files_.pack_names().value_or(std::vector<std::string>())) {
      if (name.ends_with(".keep")) check_checksum("objects/pack/" + name);
      if (!name.ends_with(".idx")) continue;
      const std::string stem = files_.path() + "/objects/pack/" + name.substr(0, name.rfind('.'));
      const auto result = verify_pack(*env_, stem, hasher);
      // The daemon may have just deleted the pack.
      if (!result && result.error().code != ENOENT) {
        add_finding(result.error().message, kCorruptAdvice);
      }
    }
  }

  void check_state_files() {
    for (const std::string_view name : kStateFiles) {
      check_checksum("vxenstored/" + std::string(name));
    }
  }

  void check_checksum(const std::string& name) {
    const auto file = files_.read_checked(name);
    if (!file) return add_finding(file.error().message, kStateAdvice);
    if (file->is_corrupt() || file->state == CheckedContents::State::kCorrected) {
      add_finding(fmt::format("corrupt file {}: wrong checksum", name), kStateAdvice);
    }
  }

  /// Checks the index files that a query can use, which are those named after a reachable commit.
  void check_index() {
    const std::string directory = files_.path() + '/' + std::string(kIndexDirectory);
    for (const std::string& name :
         env_->list_directory(directory).value_or(std::vector<std::string>())) {
      const auto newest = ObjectId::from_hex(name);
      if (!newest || !chain_commits_.contains(*newest)) continue;
      const auto bytes = env_->read_file(fmt::format("{}/{}", directory, name));
      if (!bytes || matches_commits(*bytes, *newest).value_or(true)) continue;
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
      const auto text = VXS_TRY(repository_.object(id, GIT_OBJECT_COMMIT));
      const ChainCommit commit = VXS_TRY(builder.add(id, text));
      // A part that spans the end of an epoch would hide that epoch from queries.
      if (builder.size() > 1 && commit.epoch != 0) return false;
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
      } else if (pending.kind == TreeKind::kDomains) {
        check_domain_files(*tree);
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
      if (entry.mode == EntryMode::kDirectory) return push(entry.id, TreeKind::kDomains);
      const auto file = repository_.blob(entry.id);
      if (!file) {
        add_finding(file.error().message, kCorruptAdvice);
      } else if (!file->ends_with('\n') ||
                 !parse_permissions(std::string_view(*file).substr(0, file->size() - 1))) {
        add_finding(fmt::format("tree {}: invalid permissions in {}", id.hex(),
                                protocol::escaped(entry.name)),
                    kModifiedAdvice);
      }
    });
  }

  /// Checks `.special/domains` or one of its buckets.
  void check_domain_files(std::string_view tree) {
    (void)for_each_entry(tree, [&](const TreeEntry& entry) {
      if (entry.mode == EntryMode::kDirectory) return push(entry.id, TreeKind::kDomains);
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
  std::optional<GitRefName> current_ref_;  // The ref being checked, unless it is `main`.
  std::unique_ptr<Env> env_ = make_posix_env();
  RepositoryFiles files_{*env_, repository_.path(), false};
};

}  // namespace

CheckCounts check_history(const Repository& repository,
                          const std::function<void(const Finding&)>& report) {
  return Checker(repository, report).run();
}

}  // namespace vxs::store::reader
