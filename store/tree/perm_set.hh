// Interned permission lists. A tree with a million nodes has only a few thousand distinct lists, so
// each list is stored once and compared by address.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <utility>
#include <vector>

#include "protocol/permissions.hh"

namespace vxs::store {

class PermTable;

/// An immutable permission list. Any thread may read the entries while a PermRef keeps the list
/// alive. Only the thread that owns the PermTable may access the reference count.
class PermSet {
 public:
  [[nodiscard]] std::span<const protocol::PermEntry> entries() const noexcept { return entries_; }
  [[nodiscard]] DomId owner() const noexcept { return entries_.front().domid; }
  /// The entries that clients see, and their number; see PermTable::hide_entries(). Owner thread
  /// only.
  [[nodiscard]] std::vector<protocol::PermEntry> visible_entries() const;
  [[nodiscard]] std::size_t visible_count() const;
  /// Whether the owner is a destroyed domain. Owner thread only.
  [[nodiscard]] bool has_dead_owner() const { return is_dead(entries_.front()); }

 private:
  friend class PermTable;
  friend class PermRef;
  [[nodiscard]] bool is_dead(const protocol::PermEntry& entry) const;
  std::vector<protocol::PermEntry> entries_;
  std::size_t hash_ = 0;
  std::uint32_t references_ = 0;
  PermTable* table_ = nullptr;
  PermSet* next_ = nullptr;  ///< next list in the same hash bucket
};

/// A counted reference to an interned list. Copy and destroy it only on the owner thread.
/// References are compared by address; two references from the same table are equal if and only if
/// their lists are equal.
class PermRef {
 public:
  PermRef() noexcept = default;
  PermRef(const PermRef& other) noexcept : set_(other.set_) {
    if (set_ != nullptr) ++set_->references_;
  }
  PermRef(PermRef&& other) noexcept : set_(std::exchange(other.set_, nullptr)) {}
  PermRef& operator=(PermRef other) noexcept {
    std::swap(set_, other.set_);
    return *this;
  }
  ~PermRef() {
    if (set_ != nullptr && --set_->references_ == 0) destroy(set_);
  }

  [[nodiscard]] const PermSet* get() const noexcept { return set_; }
  const PermSet* operator->() const noexcept { return set_; }
  const PermSet& operator*() const noexcept { return *set_; }
  explicit operator bool() const noexcept { return set_ != nullptr; }
  friend bool operator==(const PermRef& a, const PermRef& b) noexcept { return a.set_ == b.set_; }

 private:
  friend class PermTable;
  explicit PermRef(PermSet* set) noexcept : set_(set) { ++set_->references_; }
  static void destroy(PermSet* set) noexcept;
  PermSet* set_ = nullptr;
};

/// The intern table. It must outlive every PermRef that it returned, so it must be destroyed after
/// the Tree that uses it. Not thread-safe.
class PermTable {
 public:
  PermTable();
  ~PermTable();
  PermTable(const PermTable&) = delete;
  PermTable& operator=(const PermTable&) = delete;

  /// Returns the interned list with these entries. REQUIRES: !entries.empty().
  [[nodiscard]] PermRef intern(std::span<const protocol::PermEntry> entries);
  /// Hides the entries of destroyed domains in all lists, apart from the owner's entry. Removing
  /// them instead would let any guest make the destruction of another VM rewrite thousands of
  /// nodes. An empty function, the default, hides nothing.
  void hide_entries(std::function<bool(const protocol::PermEntry&)> is_dead);
  /// The number of distinct live lists, and their memory usage in bytes.
  [[nodiscard]] std::size_t size() const noexcept;
  [[nodiscard]] std::size_t bytes() const noexcept;

 private:
  friend class PermRef;
  friend class PermSet;
  struct Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace vxs::store
