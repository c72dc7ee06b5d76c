// What the replicator asks of etcd, as plain values: reads, and transactions that one key guards.
// `client.hh` sends them; tests have an etcd in memory.
#pragma once

#include <cassert>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include <tl/expected.hpp>

namespace vxs::replication {

struct KeyValue {
  std::string key, value;
  std::int64_t revision = 0;  ///< of the last change of this key; etcd counts changes from 1
};

struct Read {
  std::string from;           ///< the first key
  std::string to{};           ///< the first key that is not wanted any more; empty: `from` alone
  std::int64_t limit = 0;     ///< most keys in the answer; 0: all
  std::int64_t revision = 0;  ///< etcd's state after this change; 0: the newest
  bool keys_only = false;     ///< leaves the values out
};
struct Page {
  std::vector<KeyValue> keys;  ///< in order
  bool more = false;           ///< the limit left some out
  std::int64_t revision = 0;   ///< etcd's newest change
};

/// All of it is done, or nothing.
struct Transaction {
  std::string guard;                 ///< a key
  std::int64_t guard_revision = 0;   ///< done only if this is the guard's revision; 0: no such key
  std::vector<std::string> removed;  ///< prefixes: all keys that begin with one go, before the puts
  struct Put {
    std::string key, value;
  };
  std::vector<Put> puts;
};
struct Committed {
  enum class Outcome : std::uint8_t {
    kDone,
    kRefused,  ///< the guard has another revision: nothing was done
    kUnknown,  ///< no answer in time, or an error: it was done, will be, or never is
  } outcome = Outcome::kUnknown;
  std::int64_t revision = 0;  ///< kDone: of this change
  std::string error{};        ///< kUnknown: what etcd or the network said
};

class Etcd {
 public:
  virtual ~Etcd() = default;
  /// Linearizable: sees all that was done before it was sent. Error: a sentence.
  [[nodiscard]] virtual tl::expected<Page, std::string> read(const Read& wanted) = 0;
  [[nodiscard]] virtual Committed commit(const Transaction& transaction) = 0;
  /// Lets etcd forget what keys were before this change. Error: a sentence.
  [[nodiscard]] virtual tl::expected<void, std::string> compact(std::int64_t revision) = 0;
};

/// The first key behind all that begin with `prefix`. REQUIRES: it is not empty, and its last byte
/// is not 255.
[[nodiscard]] inline std::string end_of_prefix(std::string_view prefix) {
  assert(!prefix.empty() && prefix.back() != '\xff');
  std::string end(prefix);
  ++end.back();
  return end;
}

}  // namespace vxs::replication
