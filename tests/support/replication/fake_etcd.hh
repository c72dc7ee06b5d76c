// An in-memory etcd. It has the same transaction semantics as the real one, and every call
// completes immediately.
#pragma once

#include <map>
#include <string>
#include <vector>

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
    if (is_too_large(transaction)) return {.error = "too many operations in txn request"};
    for (const replication::Guard& guard : transaction.guards) {
      if (!holds(guard)) return {.outcome = Outcome::kGuardFailed};
    }
    ++revision_;
    for (const std::string& key : transaction.deleted_keys) keys_.erase(key);
    for (const std::string& prefix : transaction.deleted_prefixes) {
      keys_.erase(keys_.lower_bound(prefix), keys_.lower_bound(replication::end_of_prefix(prefix)));
    }
    for (const auto& put : transaction.puts) keys_[put.key] = {put.key, put.value, revision_};
    return {.outcome = Outcome::kCommitted, .revision = revision_, .cluster = cluster_};
  }

  Result<replication::EtcdMembership> membership() override {
    return replication::EtcdMembership{cluster_, members_};
  }

  Result<replication::EtcdHealth> health() override {
    replication::EtcdHealth health;
    for (const auto& member : members_) {
      health.members.push_back({.member = member, .quota_bytes = std::uint64_t{2} << 30});
    }
    if (is_full_) health.alarms = {"NOSPACE"};
    return health;
  }

  std::vector<replication::EtcdReply> probe(
      const std::vector<replication::EtcdMember>& /*servers*/) override {
    std::vector<replication::EtcdReply> replies;
    replies.reserve(members_.size());
    for (const auto& member : members_) replies.push_back({"", member.id, cluster_});
    return replies;
  }

  // Discards the history before `revision`, as etcd's automatic compaction does.
  void compact(std::int64_t revision) { compacted_ = revision; }
  // While etcd is full, it serves reads but rejects transactions.
  void set_full(bool is_full) { is_full_ = is_full; }
  // Returns to the keys and the revision of `backup`, which is an earlier copy of this object.
  void restore(const FakeEtcd& backup, bool changes_cluster_id) {
    keys_ = backup.keys_;
    revision_ = backup.revision_;
    if (changes_cluster_id) ++cluster_;
  }

  [[nodiscard]] std::map<std::string, replication::KeyValue>& keys() { return keys_; }
  // To imitate --force-new-cluster, remove all members but one.
  [[nodiscard]] std::vector<replication::EtcdMember>& members() { return members_; }

 private:
  static bool is_too_large(const replication::Transaction& transaction) {
    std::size_t comparisons = 0;
    for (const auto& guard : transaction.guards) comparisons += guard.value.empty() ? 1U : 2U;
    const std::size_t operations = transaction.deleted_keys.size() +
                                   transaction.deleted_prefixes.size() + transaction.puts.size();
    return comparisons > replication::kMaxOperations || operations > replication::kMaxOperations;
  }

  [[nodiscard]] bool holds(const replication::Guard& guard) const {
    const auto key = keys_.find(guard.key);
    if (key == keys_.end()) return guard.revision == 0 && guard.value.empty();
    return key->second.revision == guard.revision &&
           (guard.value.empty() || key->second.value == guard.value);
  }

  std::vector<replication::EtcdMember> members_{{1, "e1"}, {2, "e2"}, {3, "e3"}};
  std::map<std::string, replication::KeyValue> keys_;
  std::int64_t revision_ = 1, compacted_ = 0;
  std::uint64_t cluster_ = 1;
  bool is_full_ = false;
};

}  // namespace vxs::test
