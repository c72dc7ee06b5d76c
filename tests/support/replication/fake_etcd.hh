// An in-memory etcd. It has the same transaction semantics as the real one, and every call
// completes immediately.
#pragma once

#include <map>
#include <string>

#include "replication/etcd/etcd.hh"

namespace vxs::test {

class FakeEtcd final : public replication::Etcd {
 public:
  Result<replication::Page> read(const replication::ReadRequest& query) override {
    if (query.revision != 0 && query.revision < compacted_) {
      return io_error("required revision has been compacted");
    }
    replication::Page page{.keys = {}, .more = false, .revision = revision_, .cluster = cluster_};
    const auto end = query.to.empty() ? keys_.upper_bound(query.from) : keys_.lower_bound(query.to);
    for (auto key = keys_.lower_bound(query.from); key != end; ++key) {
      if (query.limit > 0 && page.keys.size() == static_cast<std::size_t>(query.limit)) {
        page.more = true;
        break;
      }
      page.keys.push_back(key->second);
      if (query.keys_only) page.keys.back().value.clear();
    }
    return page;
  }

  replication::CommitResult commit(const replication::Transaction& transaction) override {
    using Outcome = replication::CommitResult::Outcome;
    if (is_full_) return {.error = "database space exceeded"};
    const auto guard = keys_.find(transaction.guard);
    if ((guard == keys_.end() ? 0 : guard->second.revision) != transaction.guard_revision) {
      return {.outcome = Outcome::kGuardFailed};
    }
    if (!transaction.guard_value.empty() && guard->second.value != transaction.guard_value) {
      return {.outcome = Outcome::kGuardFailed};
    }
    ++revision_;
    for (const std::string& prefix : transaction.deleted_prefixes) {
      keys_.erase(keys_.lower_bound(prefix), keys_.lower_bound(replication::end_of_prefix(prefix)));
    }
    for (const auto& put : transaction.puts) keys_[put.key] = {put.key, put.value, revision_};
    return {.outcome = Outcome::kCommitted, .revision = revision_, .cluster = cluster_};
  }

  Result<void> compact(std::int64_t revision) override {
    compacted_ = revision;
    return {};
  }

  // While etcd is full, it serves reads but rejects transactions.
  void set_full(bool is_full) { is_full_ = is_full; }
  // Returns to the keys and the revision of `backup`, which is an earlier copy of this object.
  void restore(const FakeEtcd& backup, bool changes_cluster_id) {
    keys_ = backup.keys_;
    revision_ = backup.revision_;
    if (changes_cluster_id) ++cluster_;
  }

  [[nodiscard]] std::map<std::string, replication::KeyValue>& keys() { return keys_; }

 private:
  std::map<std::string, replication::KeyValue> keys_;
  std::int64_t revision_ = 1, compacted_ = 0;
  std::uint64_t cluster_ = 1;
  bool is_full_ = false;
};

}  // namespace vxs::test
