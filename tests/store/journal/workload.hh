// A store with its journal, driven at random, that remembers what it was promised.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <random>
#include <set>
#include <string>
#include <vector>

#include "store/journal/checkpoint.hh"
#include "store/journal/journal.hh"
#include "tests/store/state_changes.hh"

namespace vxs::store::test {

inline constexpr const char* kDirectory = "/journal";
inline constexpr const char* kBoot = "0a1b2c3d-0000-4000-8000-000000000001";
inline constexpr const char* kOtherBoot = "0a1b2c3d-0000-4000-8000-000000000002";

/// Small segments, so that a test crosses many of their borders.
[[nodiscard]] JournalOptions small_options(Durability durability);

/// A tree with what it needs to live.
struct World {
  World();
  PermTable perms;
  TreeStats stats;
  PermRef root_perms;
  Tree tree;
};

[[nodiscard]] PermRef make_perms(PermTable& table, DomId owner, DomId reader);

/// The one that runs: a tree and a journal in step, as the daemon keeps them.
class Workload {
 public:
  Workload(Env& env, JournalOptions options, std::uint64_t seed);

  /// Opens the journal on a new World and replays. False: `error` says why.
  [[nodiscard]] bool open();
  /// A random valid commit of 1..`changes` changes (a conflict or start record now and then).
  /// False: the journal refused it, and the tree is as before.
  bool commit(std::size_t changes = 3, std::size_t value_bytes = 20);
  /// False: records were lost. Then it goes on as the next start would, from what is safe.
  bool flush();
  /// kDisk: waits until all is safe, or some is lost. kQuorum: the quorum has all. True if all is
  /// safe.
  bool wait_safe();
  /// A probe that is to succeed. kDisk: asks until it does, because probe() waits only a tenth of a
  /// second for the sync thread.
  [[nodiscard]] bool resumes();
  /// Writes a checkpoint of tree and system now, tells the journal.
  bool checkpoint();
  /// `system` is what it was when the journal's last record was appended.
  [[nodiscard]] bool system_is_as_recorded() const {
    return system == *systems.at(journal->last_seq());
  }
  /// Destroys the journal as a kill would leave it: env must be frozen or dead already.
  void drop() { journal.reset(); }

  /// state_hash of the tree after this Seq.
  [[nodiscard]] std::uint64_t hash_at(Seq seq) const { return trees.at(seq).tree.state_hash(); }

  struct Version {
    std::shared_ptr<World> world;  ///< what `tree` needs to live
    Tree tree;
  };
  /// The tree after each Seq as appended last (lost ones are overwritten).
  std::map<Seq, Version> trees;
  /// The same of the state beside the tree.
  std::map<Seq, std::shared_ptr<const SystemState>> systems;
  /// The request each record said it carried out, if it named one.
  std::map<Seq, RequestId> requests;
  std::map<Seq, std::size_t> kinds;  ///< index into Record
  Seq promised = 0;                  ///< highest safe_seq seen

  Env& env;
  JournalOptions options;
  std::mt19937_64 random;
  std::shared_ptr<World> world;
  SystemState system;
  std::unique_ptr<Journal> journal;
  RecoveryReport report;
  JournalError error;
  ReplayHook replay;  ///< for open()
  int losses = 0;     ///< how often flush() was false

 private:
  [[nodiscard]] bool commit_state(Seq seq);
  /// Notes what the record names. Ordinals of a connection rise, as the daemon counts them.
  RequestId note_request(Seq seq, ConnectionId connection, std::size_t kind);
  void note_tree(Seq seq);
  void note_safe();
  [[nodiscard]] Change random_change(std::vector<std::string>& strings, std::size_t value_bytes);
  [[nodiscard]] std::string random_node();
};

/// A record's payload. Throws if it cannot be encoded, or the encoder wrote more than it measured.
[[nodiscard]] std::string encode(const Record& record);

}  // namespace vxs::store::test
