// Generates journal records as the daemon would, and tracks the resulting trees.
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <random>
#include <string>
#include <string_view>
#include <vector>

#include "store/state/record.hh"
#include "store/tree/tree.hh"

namespace vxs::history_test {

/// A change that owns its strings.
struct OwnedChange {
  store::ChangeKind kind = store::ChangeKind::kWrite;
  std::string path;
  std::string value;
  store::PermRef perms;
  bool implicit = false;
};

/// A record that owns all the data it refers to.
struct OwnedRecord {
  store::CommitRecord commit;
  store::AttemptRecord conflict;
  store::StartRecord start;
  store::StateRecord state;
  enum class Kind : std::uint8_t { kCommit, kConflict, kStart, kState } kind = Kind::kCommit;
  std::vector<OwnedChange> changes;
  std::string text;  ///< Commit note, conflict path or boot id, depending on `kind`.

  /// Returns a record that refers to this object and to `changes_out`. Both must outlive it.
  [[nodiscard]] store::Record view(std::vector<store::Change>& changes_out) const;
};

/// Applies changes to a tree and stores the corresponding records and recent versions of the tree.
class Scenario {
 public:
  /// `start_us` is the initial time of the simulated clock.
  explicit Scenario(std::int64_t start_us = 1'700'000'000'000'000);

  [[nodiscard]] store::PermRef perms(std::initializer_list<protocol::PermEntry> entries);
  [[nodiscard]] const store::Tree& tree() const { return tree_; }
  [[nodiscard]] Seq last_seq() const { return seq_; }
  [[nodiscard]] std::deque<OwnedRecord>& records() { return records_; }
  /// Returns the tree just after record `seq`. Requires keep_versions; only the last 64 versions
  /// are kept.
  [[nodiscard]] const store::Tree& at(Seq seq) const { return versions_.at(seq); }
  bool keep_versions = true;
  std::int64_t time_step_us = 250'000;  ///< Time between records.

  /// Returns the changes made by a WRITE to `path`, including the creation of missing ancestors.
  [[nodiscard]] std::vector<OwnedChange> write_changes(const store::Tree& tree, std::string path,
                                                       std::string value);
  OwnedRecord& write(std::string path, std::string value, DomId domid = 0);
  OwnedRecord& remove(std::string path, DomId domid = 0);
  OwnedRecord& set_perms(std::string path, store::PermRef perms, DomId domid = 0);
  OwnedRecord& commit(std::vector<OwnedChange> changes, store::CommitKind kind, DomId domid = 0,
                      Seq base_seq = 0);
  OwnedRecord& conflict(std::vector<OwnedChange> changes, DomId domid, Seq base_seq,
                        std::string path, Seq blocking_seq);
  OwnedRecord& start(std::string boot_id);
  /// Adds a state record. The data of any string views in `change` is not copied.
  OwnedRecord& state(store::StateChange change);
  /// Generates one random record, which can also be a merge or a conflict.
  void random_step(std::mt19937_64& random);

 private:
  OwnedRecord& push(OwnedRecord record);
  std::string random_path(std::mt19937_64& random);
  std::string random_value(std::mt19937_64& random);

  store::PermTable perm_table_;
  store::TreeStats stats_;
  store::PermRef default_perms_;
  store::Tree tree_;
  std::map<Seq, store::Tree> versions_;
  std::deque<OwnedRecord> records_;
  Seq seq_ = 0;
  std::int64_t time_us_;
};

}  // namespace vxs::history_test
