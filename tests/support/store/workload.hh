// A random workload for journal tests. It records the expected state after every record, so that
// tests can verify the result of recovery.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <random>
#include <set>
#include <string>
#include <vector>

#include "store/journal/checkpoint/checkpoint.hh"
#include "store/journal/journal.hh"
#include "tests/support/store/state_changes.hh"

namespace vxs::store::test {

inline constexpr const char* kDirectory = "/journal";
inline constexpr const char* kBoot = "0a1b2c3d-0000-4000-8000-000000000001";
inline constexpr const char* kOtherBoot = "0a1b2c3d-0000-4000-8000-000000000002";

/// Returns options with small segments, so that a test crosses many segment boundaries.
[[nodiscard]] JournalOptions small_options(bool needs_quorum = false);

/// A tree together with the permission table and statistics that must outlive it.
struct TestStore {
  TestStore();
  PermTable perms;
  TreeStats stats;
  PermRef root_perms;
  Tree tree;
};

[[nodiscard]] PermRef make_perms(PermTable& table, DomId owner, DomId reader);

/// Keeps a tree and a journal in step, as the daemon does.
class Workload {
 public:
  Workload(Env& env, JournalOptions options, std::uint64_t seed);

  /// Opens the journal and replays it into a new TestStore. On failure, sets `error` and returns
  /// false.
  [[nodiscard]] bool open();
  /// Appends a random valid commit with up to `changes` changes, or occasionally a conflict, start
  /// or state record. Returns false and leaves the tree unchanged if the journal rejects the
  /// record.
  bool commit(std::size_t changes = 3, std::size_t value_bytes = 20);
  /// Marks all records as replicated, and returns true if they are then durable.
  bool make_durable();
  /// Writes a checkpoint of the current tree and system state, and notifies the journal.
  bool checkpoint();
  /// Returns true if `system` equals the state saved when the journal's last record was appended.
  [[nodiscard]] bool system_state_matches() const {
    return system == *systems.at(journal->last_seq());
  }
  /// Destroys the journal. To simulate a kill, freeze `env` or cut its power first.
  void close_journal() { journal.reset(); }

  /// Returns the tree's state hash after record `seq`.
  [[nodiscard]] std::uint64_t hash_at(Seq seq) const { return trees.at(seq).tree.state_hash(); }

  struct Version {
    std::shared_ptr<TestStore> store;  ///< must outlive `tree`
    Tree tree;
  };
  /// The tree after each record. If a lost record's sequence number is reused, its entry is
  /// replaced.
  std::map<Seq, Version> trees;
  /// The system state after each record.
  std::map<Seq, std::shared_ptr<const SystemState>> systems;
  /// The request that each record executed, if any.
  std::map<Seq, RequestId> requests;
  /// Each record's index in the Record variant: 0 commit, 1 conflict, 2 start, 3 state.
  std::map<Seq, std::size_t> kinds;
  Seq acknowledged = 0;  ///< highest durable sequence number observed

  Env& env;
  JournalOptions options;
  std::mt19937_64 random;
  std::shared_ptr<TestStore> store;
  SystemState system;
  std::unique_ptr<Journal> journal;
  RecoveryReport report;
  Error error;
  ReplayHook replay;  ///< passed to open_journal()

 private:
  [[nodiscard]] bool commit_state(Seq seq);
  /// Saves the record's kind and returns a request ID for it. Ordinals increase within a
  /// connection, as they do in the daemon.
  RequestId record_request(Seq seq, ConnectionId connection, std::size_t kind);
  void record_tree(Seq seq);
  void update_acknowledged();
  [[nodiscard]] Change random_change(std::vector<std::string>& strings, std::size_t value_bytes);
  [[nodiscard]] std::string random_node();
};

/// Returns a record's encoded payload. Throws if the record cannot be encoded or if the encoder
/// writes more bytes than it measured.
[[nodiscard]] std::string encode(const Record& record);

}  // namespace vxs::store::test
