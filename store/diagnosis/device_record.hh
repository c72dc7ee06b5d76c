// The two ends of each device of a VM, as they change. diagnosis.cc judges them.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "store/diagnosis/diagnosis.hh"
#include "store/diagnosis/life.hh"

namespace vxs::diagnosis {

/// The front-end's or back-end's directory.
struct End {
  bool exists = false;
  bool is_left_over = false;  ///< its state is still that of an earlier life
  bool has_replaced = false;  ///< it took the place of one that an earlier life left
  bool was_ready = false;     ///< it was in InitWait or beyond in this attempt
  std::string state;          ///< "4"
  Mark entered;               ///< when it got that state
  /// Of the directory and of its state. Empty: not known.
  std::vector<protocol::PermEntry> directory_permissions, state_permissions;
  std::optional<Mark> permissions_changed;  ///< after they were made
  std::optional<Mark> error;                ///< the driver reported one
  std::string error_text;                   ///< "2 reading script"
};

struct DeviceRecord {
  std::string device_class, id;  ///< as the front-end has them
  std::string back_class;        ///< "qdisk" of a vbd that QEMU serves
  Mark made;                     ///< the first node of this attempt; seq 0: none in this life
  End front, back;
  std::map<std::string, std::string, std::less<>> keys;  ///< other nodes of the back-end
  bool is_cdrom = false;
  std::optional<Mark> hotplug;    ///< when hotplug-status said something
  std::optional<Mark> connected;  ///< when both ends were
  std::optional<Mark> lost;       ///< when one of them was no more
  std::optional<Mark> ended;      ///< when the toolstack began to remove it
  std::vector<Step> steps;

  [[nodiscard]] std::string name() const { return store::device_name(device_class, id); }
  /// The value of a back-end's node; "" if there is none.
  [[nodiscard]] std::string_view key(std::string_view name) const;
};

class DeviceTable {
 public:
  explicit DeviceTable(const Life& life);
  /// In the order in which they were added.
  [[nodiscard]] const std::vector<DeviceRecord>& devices() const noexcept { return devices_; }

 private:
  void note_pair(const NodeChange& change);
  DeviceRecord* find(DomId keeper, bool is_front, std::string_view device_class,
                     std::string_view id, bool may_add);
  void apply(const NodeChange& change, bool is_left_over);
  void apply_error(const NodeChange& change);

  DomId domid_;
  /// Keeper, class and id of a back-end to class and id of its front-end.
  std::map<std::pair<DomId, std::string>, std::pair<std::string, std::string>, std::less<>> pairs_;
  std::vector<DeviceRecord> devices_;
};

}  // namespace vxs::diagnosis
