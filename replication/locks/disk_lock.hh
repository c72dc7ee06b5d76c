// The value of a disk lock, and the rules that decide who may hold it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

namespace vxs::replication {

/// A VM that may write to a disk. Every text field except `vm` is one non-empty word.
struct Holder {
  enum class State : std::uint8_t {
    kRunning,   ///< also between the two domains of a reboot
    kIncoming,  ///< the receiver of a migration, for as long as the sender is a holder
    kSaved,     ///< the VM's memory image is valid only while the disk does not change
  };
  std::string host;        ///< the member of the pool on which the VM runs
  std::string boot_id;     ///< of that host
  std::string id;          ///< identifies this holder, and is never reused
  std::string uuid;        ///< of the VM
  std::int64_t since = 0;  ///< seconds since the Unix epoch, by the host's clock
  std::string vm;          ///< the VM's name in printable ASCII, when it took the lock
  State state = State::kRunning;
  /// The devices that have closed, and whose last writes may not have completed.
  std::set<std::string> draining{};

  [[nodiscard]] bool is_saved() const noexcept { return state == State::kSaved; }
  friend bool operator==(const Holder&, const Holder&) = default;
};
/// The holders of one disk, oldest first. Empty if the disk is not locked.
using Holders = std::vector<Holder>;

/// These limits bound the size of a lock.
inline constexpr std::size_t kMaxHolders = 8;
inline constexpr std::size_t kMaxVmNameBytes = 128;

/// Returns "running", "incoming" or "saved".
[[nodiscard]] std::string_view holder_state_name(Holder::State state);

/// Returns one line without a newline: "host=a boot=… id=… uuid=… since=… state=running vm=web1".
[[nodiscard]] std::string format_holder(const Holder& holder);
[[nodiscard]] std::optional<Holder> parse_holder(std::string_view line);

/// A lock's value has one line per holder. The parser returns nullopt if any line is malformed.
[[nodiscard]] std::string format_holders(const Holders& holders);
[[nodiscard]] std::optional<Holders> parse_holders(std::string_view value);

/// Returns the element of `holders` that prevents `claim` from being added, or nullptr.
///
/// A lock belongs to one host, where Xen's block script decides which domains may share the disk. A
/// second host may join only with an incoming claim, and only if all holders are that VM. A third
/// host may never join. A saved holder prevents every claim, and a draining one prevents those
/// of other hosts.
[[nodiscard]] const Holder* find_conflict(const Holders& holders, const Holder& claim);

/// Returns whether several machines write to the disk, other than for a migration. Such a lock is
/// never granted, but a host that already uses a disk adds its holder regardless of conflicts.
[[nodiscard]] bool has_two_writers(const Holders& holders);

/// Marks the incoming holders whose sender has gone as running.
void complete_migrations(Holders& holders);

/// Returns a phrase such as "in use by web1 on host-a since 11:40".
[[nodiscard]] std::string describe_holder(const Holder& holder);

/// Returns the advice, without a full stop, for ending the holder's lock on `disk`.
[[nodiscard]] std::string holder_advice(const std::string& disk, const Holder& holder);

/// Formats Holder::since in local time, as "11:40" for today and otherwise as "2026-12-19 11:40".
[[nodiscard]] std::string format_lock_time(std::int64_t since);

/// Returns 16 random hexadecimal digits.
[[nodiscard]] std::string random_lock_id();

}  // namespace vxs::replication
