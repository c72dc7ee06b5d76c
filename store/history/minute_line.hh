// The branches below `main` (docs/git-layout.md). `minutes` tells what main tells, with one commit
// a minute, and `hours` what minutes tells, with one an hour. The packs of each need none of those
// above it, so that these can go.
#pragma once

#include <deque>
#include <memory>
#include <optional>
#include <string>

#include "store/history/line_renewal.hh"
#include "store/history/line_writer.hh"
#include "store/history/minute_text.hh"

namespace vxs::store {

/// Makes such a branch of the commits of the one above it alone: after a death it reads again those
/// that it lacks. After an error it must be given up, and another one opened.
class MinuteLine {
 public:
  struct Kind {
    std::string name;           ///< of the branch
    std::int64_t width_us = 0;  ///< of a commit, by the records' times
    bool joins_writes = false;  ///< a key's writes are told as one (joined_writes.hh)
    std::size_t together = 1;   ///< so many become visible at once, so that they are deltas
    std::uint64_t share = 0;    ///< beyond so many bytes its older half goes; 0: never
  };
  /// `below`: the next one, which has what goes here; none: it is lost. The others outlive it.
  MinuteLine(RepositoryFiles& files, ObjectStore& objects, PackKeeper& keeper, Kind kind,
             std::unique_ptr<MinuteLine> below = nullptr);

  /// Finds the end of this branch, and queues the later commits of the branch above. `above` is the
  /// newest of those. Errors: kIo, kDamaged.
  [[nodiscard]] HistoryResult<void> open(const ObjectId& above);
  /// A commit of the branch above that comes after all before: it waits.
  void follow(const ObjectId& commit) { waiting_.push_back(commit); }
  /// Reads up to `most` of those that wait, and some for the branches below.
  [[nodiscard]] HistoryResult<void> take_in(std::size_t most);
  [[nodiscard]] bool is_behind() const noexcept { return !walk_.is_null() || !waiting_.empty(); }
  /// Whether this one or one below it is behind.
  [[nodiscard]] bool has_more() const noexcept {
    return is_behind() || (below_ && below_->has_more());
  }
  /// Makes visible what is due. The commits above, up to here, must be visible already.
  [[nodiscard]] HistoryResult<void> publish_if_due();
  /// Ends the minute, says that the epoch ends with record `seq`, and makes all visible. Then tip()
  /// has the tree of main's head. REQUIRES: !is_behind().
  [[nodiscard]] HistoryResult<void> end_epoch(Seq seq, std::string_view boot_id);
  /// To be called once the epoch `seq` has its ref, and before main goes on from tip(): when the
  /// newer half was written anew, that is the branch from now on. The same for those below.
  [[nodiscard]] HistoryResult<void> go_over(Seq seq);
  /// Lets go of what was written anew, unless something stands on it: `oldest` is what began first
  /// of all that stands on this branch. The same for those below.
  [[nodiscard]] HistoryResult<void> drop_unused(std::optional<Seq> oldest);
  /// What became of a damaged commit here, or in a branch below. Told once.
  [[nodiscard]] std::optional<HistoryError> take_damage();
  /// The daemon whose commits it has read last.
  [[nodiscard]] std::string person() const { return daemon_of(host_); }
  /// The last commit that was made, visible or not.
  [[nodiscard]] const LineWriter::Tip& tip() const noexcept { return line_->tip(); }
  /// Gives back the memory that long messages took, also in the branch below.
  void rest() noexcept;

 private:
  /// Of which packs it is.
  struct Place {
    Seq number = 0;  // of its stretch
    Seq since = 0;   // what began up to here stands on the stretch before
  };

  [[nodiscard]] std::unique_ptr<LineWriter> line_in(Seq number, LineWriter::Tip tip);
  /// Of a stretch of this branch ("minutes 1234"); nothing for one of others.
  [[nodiscard]] std::optional<Seq> number_of(std::string_view stretch) const;
  HistoryResult<void> read_place(const ObjectId& tip);
  HistoryResult<void> walk_back();
  /// `is_own`: it is a commit of this very branch.
  HistoryResult<void> take(const ObjectId& id, bool is_own);
  /// What is damaged must not keep the next records from being written. Fails with other errors.
  HistoryResult<void> leave_out(const HistoryError& error);
  HistoryResult<void> end_minute();
  HistoryResult<void> publish();
  HistoryResult<void> begin_renewal();
  /// Goes on with it, if there is one, and gives it up where an object is damaged.
  HistoryResult<void> renew();

  RepositoryFiles& files_;
  ObjectStore& objects_;
  PackKeeper& keeper_;
  Kind kind_;
  std::string ref_;
  std::unique_ptr<MinuteLine> below_;
  std::string author_, host_;  // of the last commit that was taken in
  Place place_;
  std::unique_ptr<LineWriter> line_;
  std::unique_ptr<LineRenewal> renewal_;  // which goes on beside it
  std::optional<HistoryError> damage_;    // yet to be told
  ObjectId walk_;  // commits above from this one back are yet to be found; null: none
  std::deque<ObjectId> waiting_;
  std::size_t own_ = 0;  // of waiting_, the first ones are of this very branch: a clone has them
  MinuteText text_;
  ParsedCommit last_;  // that the open minute has
  Seq ended_ = 0;      // the epoch of which tip() is the end
  std::string scratch_, branch_;
};

}  // namespace vxs::store
