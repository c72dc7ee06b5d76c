#include "store/tree/perm_set.hh"

#include <algorithm>
#include <cassert>

#include "store/base/hash_combine.hh"

namespace vxs::store {
namespace {

constexpr std::size_t kInitialBuckets = 64;

}  // namespace

struct PermTable::Impl {
  std::vector<PermSet*> buckets = std::vector<PermSet*>(kInitialBuckets);
  std::size_t size = 0;
  std::size_t bytes = 0;
  std::function<bool(const protocol::PermEntry&)> is_dead;
  // Guests choose the contents of the lists. With a predictable seed, they could choose lists whose
  // hashes collide and make the hash chains long. No observable behaviour depends on the seed.
  std::uint64_t seed = reinterpret_cast<std::uintptr_t>(this);

  [[nodiscard]] std::size_t hash(std::span<const protocol::PermEntry> entries) const noexcept {
    std::uint64_t h = seed;
    for (const protocol::PermEntry& entry : entries) {
      h = hash_combine(
          h, (std::uint64_t{entry.domid} << 8) | static_cast<std::uint64_t>(entry.access));
      h = hash_combine(h, entry.incarnation);
    }
    return hash_combine(h, entries.size());
  }

  [[nodiscard]] PermSet*& bucket(std::size_t hash) noexcept {
    return buckets[hash & (buckets.size() - 1)];
  }

  void grow() {
    std::vector<PermSet*> old(buckets.size() * 2);
    old.swap(buckets);
    for (PermSet* set : old) {
      while (set != nullptr) {
        PermSet* next = set->next_;
        PermSet*& head = bucket(set->hash_);
        set->next_ = head;
        head = set;
        set = next;
      }
    }
  }

  static std::size_t size_of(const PermSet& set) noexcept {
    return sizeof(PermSet) + set.entries_.capacity() * sizeof(protocol::PermEntry);
  }
};

bool PermSet::is_dead(const protocol::PermEntry& entry) const {
  return entry.can_die() && table_->impl_->is_dead && table_->impl_->is_dead(entry);
}

std::vector<protocol::PermEntry> PermSet::visible_entries() const {
  std::vector<protocol::PermEntry> visible;
  visible.reserve(entries_.size());
  for (const protocol::PermEntry& entry : entries_) {
    if (visible.empty() || !is_dead(entry)) visible.push_back(entry);
  }
  return visible;
}

std::size_t PermSet::visible_count() const {
  std::size_t count = 1;
  for (const protocol::PermEntry& entry : entries().subspan(1)) count += is_dead(entry) ? 0U : 1U;
  return count;
}

PermTable::PermTable() : impl_(std::make_unique<Impl>()) {}

// There are no lists left to free, because the table outlives every PermRef (see the header).
PermTable::~PermTable() = default;

void PermTable::hide_entries(std::function<bool(const protocol::PermEntry&)> is_dead) {
  impl_->is_dead = std::move(is_dead);
}

PermRef PermTable::intern(std::span<const protocol::PermEntry> entries) {
  assert(!entries.empty());
  const std::size_t hash = impl_->hash(entries);
  for (PermSet* set = impl_->bucket(hash); set != nullptr; set = set->next_) {
    if (set->hash_ == hash && std::ranges::equal(set->entries_, entries)) return PermRef(set);
  }
  if (impl_->size >= impl_->buckets.size()) impl_->grow();
  auto set = std::make_unique<PermSet>();
  set->entries_.assign(entries.begin(), entries.end());
  set->hash_ = hash;
  set->table_ = this;
  PermSet*& head = impl_->bucket(hash);
  set->next_ = head;
  head = set.release();
  ++impl_->size;
  impl_->bytes += Impl::size_of(*head);
  return PermRef(head);
}

std::size_t PermTable::size() const noexcept { return impl_->size; }

std::size_t PermTable::bytes() const noexcept {
  return impl_->bytes + impl_->buckets.capacity() * sizeof(PermSet*);
}

void PermRef::destroy(PermSet* set) noexcept {
  const std::unique_ptr<PermSet> owner(set);
  PermTable::Impl& table = *set->table_->impl_;
  PermSet** link = &table.bucket(set->hash_);
  while (*link != set) link = &(*link)->next_;
  *link = set->next_;
  --table.size;
  table.bytes -= PermTable::Impl::size_of(*set);
}

}  // namespace vxs::store
