// Keeps the number of packs small: small packs are copied into larger ones, in
// tiers; the old ones go after a grace, so that a clone in flight finishes. Packs of different
// stretches of history are never joined, so that a stretch can go by itself.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "store/history/object_store.hh"
#include "store/history/repository_files.hh"
#include "store/history/stretch_times.hh"

namespace vxs::store {

class PackKeeper {
 public:
  using Clock = std::chrono::steady_clock;
  /// A superseded pack stays this long, and then for as long as git reads the repository: fsck
  /// fails if a pack that was there at its beginning is gone when it comes to it (measured). But no
  /// longer than kPatience more.
  static constexpr std::chrono::minutes kGrace{5};
  static constexpr std::chrono::minutes kPatience{60};
  /// Where superseded packs take more than this, the oldest are not left their grace: each byte is
  /// copied up to four times, and all of that may be within five minutes. Readers are waited for.
  static constexpr std::uint64_t kMostSuperseded = 48U << 20U;
  /// There are never more packs that are yet to be joined, unless there is no room to join them.
  static constexpr std::size_t kMostPacks = 64;
  /// Packs are not joined to one of more objects: a merge takes 80 bytes of memory for each. One of
  /// half as many is full, and stays for good.
  static constexpr std::size_t kMostObjects = 2'000'000;

  /// A merge keeps `pack_memory` bytes of the new pack in memory, the rest in a file.
  PackKeeper(RepositoryFiles& files, ObjectStore& objects, std::size_t pack_memory = 4U << 20U,
             std::size_t most_objects = kMostObjects);
  ~PackKeeper();
  PackKeeper(const PackKeeper&) = delete;
  PackKeeper& operator=(const PackKeeper&) = delete;

  /// Reads what packs there are. Error: kIo.
  [[nodiscard]] HistoryResult<void> open();
  /// A pack became visible, whose first commit was made at `since`, s. `stretch`: to which its
  /// objects belong; "": the one that main is in.
  void added(const FinishedPack& pack, std::int64_t since, std::string_view stretch = {});
  /// Gives the stretch that main is in a name: packs that come next are of another. Error: kIo.
  [[nodiscard]] HistoryResult<void> end_stretch(const std::string& name);
  /// The packs of a stretch are superseded from now on. Error: kIo.
  [[nodiscard]] HistoryResult<void> drop_stretch(std::string_view name,
                                                 Clock::time_point now = Clock::now());
  /// Name and stretch of each pack that readers need.
  [[nodiscard]] std::vector<std::pair<std::string, std::string>> packs() const;
  /// Names of stretches that have packs, sorted.
  [[nodiscard]] std::vector<std::string> stretches() const;
  /// What the packs of a stretch take, with their indexes.
  [[nodiscard]] std::uint64_t bytes_of(std::string_view stretch) const noexcept;
  /// What all packs take, without and with those that wait for their removal.
  [[nodiscard]] std::uint64_t bytes_in_use() const noexcept;
  [[nodiscard]] std::uint64_t bytes() const noexcept;
  /// All packs together are to stay below `size`: joining them takes a sixteenth of it at most.
  void hold(std::uint64_t size) noexcept { size_ = size; }
  [[nodiscard]] bool is_above_size() const { return size_ != 0 && bytes_in_use() > size_; }
  /// Call it after each pack while step() is not being called. Joins some packs when nearly
  /// kMostPacks wait to be joined. True: there are still so many, so call it again before the next
  /// pack. Errors as step().
  [[nodiscard]] HistoryResult<bool> make_room(Clock::time_point now = Clock::now());
  /// One bounded step (a piece of a merge, or the removal of what is due); false when there was
  /// nothing to do. Errors: kIo; kDamaged once for each damaged pack, which is left alone from then
  /// on.
  [[nodiscard]] HistoryResult<bool> step(Clock::time_point now = Clock::now());
  /// The part of step() that makes room, and needs none. True if something was removed. Errors as
  /// step().
  [[nodiscard]] HistoryResult<bool> remove_due(Clock::time_point now = Clock::now());
  /// Packs that readers need; superseded ones are not counted.
  [[nodiscard]] std::size_t pack_count() const noexcept { return packs_.size(); }

 private:
  struct Pack {
    std::string name;  // "pack-<hex>"
    std::uint64_t bytes = 0;
    std::size_t objects = 0;
    bool untouchable = false;  // damaged, not whole, or not written by us
    std::string stretch{};     // "": the one that main is in
  };
  struct Obsolete {
    std::string name;
    Clock::time_point until;
    std::int64_t deadline = 0;  // the same as seconds since the epoch, for the next open()
    std::uint64_t bytes = 0;
  };

  /// Whether it is never to be joined (again).
  [[nodiscard]] bool is_settled(const Pack& pack) const noexcept;
  [[nodiscard]] std::size_t unsettled_count() const noexcept;
  /// The next packs to be joined; none if nothing is due, or fits the disk.
  [[nodiscard]] std::vector<std::string> choose() const;
  [[nodiscard]] bool has_room(std::uint64_t bytes) const;
  /// A pack above this is full: its copy takes as much of the disk again until the grace is over.
  [[nodiscard]] std::uint64_t full_pack() const noexcept;
  HistoryResult<std::uint64_t> size_of(const std::string& name, std::string_view suffix);
  struct Joining;
  HistoryResult<void> begin_joining(std::vector<std::string> names);
  /// A piece of the merge that was begun, or of the next one. False: there is nothing to join.
  HistoryResult<bool> join_next(Clock::time_point now);
  /// True: it is done. REQUIRES: joining_, which an error ends.
  HistoryResult<bool> go_on_joining(Clock::time_point now);
  HistoryResult<bool> join_some(Clock::time_point now);
  /// True: the pack was copied.
  HistoryResult<bool> copy(const std::string& name, std::uint64_t& left);
  HistoryResult<void> replace(const std::vector<std::string>& names, const FinishedPack& merged,
                              Clock::time_point now);
  [[nodiscard]] std::string path_of(const std::string& name, std::string_view suffix) const;
  void set_aside(const std::string& name);
  tl::unexpected<HistoryError> cannot_read(const std::string& name, const IoError& error);
  /// Ends the grace of what is beyond kMostSuperseded.
  void shorten_grace(Clock::time_point now) noexcept;
  /// By git, now or a moment ago.
  bool is_being_read(Clock::time_point now);
  HistoryResult<void> write_obsolete();

  RepositoryFiles& files_;
  ObjectStore& objects_;
  StretchTimes times_;
  std::vector<Pack> packs_;  // oldest first, as far as known
  std::vector<Obsolete> obsolete_;
  std::unique_ptr<Joining> joining_;  // packs of packs_ that become one
  std::size_t pack_memory_;
  std::size_t most_objects_;
  std::uint64_t size_ = 0;        // 0: any
  Clock::time_point look_due_{};  // for readers
};

}  // namespace vxs::store
