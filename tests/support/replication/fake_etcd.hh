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
    replication::Page page{.keys = {}, .more = false, .revision = revision_};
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
    const auto guard = keys_.find(transaction.guard);
    if ((guard == keys_.end() ? 0 : guard->second.revision) != transaction.guard_revision) {
      return {.outcome = Outcome::kGuardFailed};
    }
    ++revision_;
    for (const std::string& prefix : transaction.deleted_prefixes) {
      keys_.erase(keys_.lower_bound(prefix), keys_.lower_bound(replication::end_of_prefix(prefix)));
    }
    for (const auto& put : transaction.puts) keys_[put.key] = {put.key, put.value, revision_};
    return {.outcome = Outcome::kCommitted, .revision = revision_};
  }

  Result<void> compact(std::int64_t) override { return {}; }

  [[nodiscard]] std::map<std::string, replication::KeyValue>& keys() { return keys_; }

 private:
  std::map<std::string, replication::KeyValue> keys_;
  std::int64_t revision_ = 1;
};

}  // namespace vxs::test
