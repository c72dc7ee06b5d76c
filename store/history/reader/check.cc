#include "store/history/reader/check.hh"

#include <fmt/format.h>

#include <unordered_set>
#include <vector>

#include "protocol/escape.hh"
#include "store/history/format/git_path.hh"
#include "store/history/format/meta_file.hh"
#include "store/history/reader/revision_lookup.hh"
#include "store/history/reader/tree_view.hh"

namespace vxs::store::reader {
namespace {

constexpr const char* kCorruptAdvice =
    "fetch the object from a mirror of this repository, or stop the daemon, move the repository "
    "aside and start the daemon again; it creates a new history from the current tree, and no "
    "Xenstore data is lost";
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
      check_main(*head);
    } else if (head.error().kind != Error::Kind::kNotFound) {
      add_finding(head.error().message, kCorruptAdvice);
    }
    check_conflicts();
    return counts_;
  }

 private:
  enum class TreeKind : std::uint8_t { kDirectory, kBucket, kSpecial, kDomains };
  struct PendingTree {
    ObjectId id;
    TreeKind kind = TreeKind::kDirectory;
  };

  void add_finding(std::string message, const char* advice) {
    report_({std::move(message), advice});
  }

  void check_main(ObjectId id) {
    HistoryCommit child;
    while (!id.is_null()) {
      const auto commit = read_commit(repository_, id);
      if (!commit) return add_finding(commit.error().message, kCorruptAdvice);
      ++counts_.commits;
      check_commit(*commit);
      if (!child.id.is_null()) check_order(*commit, child);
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

  void check_conflicts() {
    const auto refs = repository_.refs("refs/conflicts/");
    if (!refs) return add_finding(refs.error().message, kCorruptAdvice);
    for (const GitRefName& ref : *refs) {
      const auto commit = read_commit(repository_, ref.target);
      if (!commit) {
        add_finding(fmt::format("{}: {}", ref.name, commit.error().message), kCorruptAdvice);
        continue;
      }
      ++counts_.conflicts;
      if (ref.name != fmt::format("refs/conflicts/{}", commit->seq())) {
        add_finding(fmt::format("{} points to commit {}, which is #{}", ref.name, commit->id.hex(),
                                commit->seq()),
                    kModifiedAdvice);
      }
      check_tree(commit->tree);
    }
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
};

}  // namespace

CheckCounts check_history(const Repository& repository,
                          const std::function<void(const Finding&)>& report) {
  return Checker(repository, report).run();
}

}  // namespace vxs::store::reader
