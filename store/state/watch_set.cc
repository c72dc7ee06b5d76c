#include "store/state/watch_set.hh"

#include <algorithm>
#include <new>
#include <utility>

namespace vxs::store {
namespace {

std::pair<std::string_view, std::string_view> watch_key(const Watch* watch) noexcept {
  return {watch->path(), watch->token()};
}

}  // namespace

Watch::Watch(const NewWatch& watch) noexcept
    : connection(watch.connection),
      number(watch.number),
      depth(watch.depth),
      path_size_(watch.path.size() & kMaxPathBytes),
      relative_(watch.relative),
      token_size_(watch.token.size() & kMaxTokenBytes) {}

void WatchSet::Release::operator()(const Watch* watch) const noexcept {
  if (--watch->references_ == 0) ::operator delete(const_cast<Watch*>(watch));
}

WatchSet::Set::Set() noexcept = default;

WatchSet::Set::Set(const Set& other) : watches(other.watches) {
  for (const Watch* watch : watches) ++watch->references_;
}

WatchSet::Set::~Set() { std::ranges::for_each(watches, Release()); }

WatchSet::Position WatchSet::locate(std::string_view path, std::string_view token) const {
  const std::pair key(path, token);
  const auto found = std::ranges::lower_bound(begin(), end(), key, {}, watch_key);
  return {.index = found - begin(), .found = found != end() && watch_key(*found) == key};
}

const Watch* WatchSet::find(std::string_view path, std::string_view token) const {
  const Position position = locate(path, token);
  return position.found ? begin()[position.index] : nullptr;
}

std::vector<const Watch*>& WatchSet::unshare() {
  if (set_.use_count() > 1) set_ = std::make_shared<Set>(*set_);
  return set_->watches;
}

bool WatchSet::add(const NewWatch& watch) {
  const Position position = locate(watch.path, watch.token);
  if (position.found || watch.path.size() > Watch::kMaxPathBytes ||
      watch.token.size() > Watch::kMaxTokenBytes) {
    return false;
  }
  auto* block =
      static_cast<char*>(::operator new(sizeof(Watch) + watch.path.size() + watch.token.size()));
  std::ranges::copy(watch.token, std::ranges::copy(watch.path, block + sizeof(Watch)).out);
  std::unique_ptr<const Watch, Release> added(new (block) Watch(watch));
  auto& watches = unshare();
  const auto slot = watches.insert(watches.begin() + position.index, nullptr);
  *slot = added.release();
  return true;
}

bool WatchSet::remove(std::string_view path, std::string_view token) {
  const Position position = locate(path, token);
  if (!position.found) return false;
  auto& watches = unshare();
  Release()(watches.begin()[position.index]);
  watches.erase(watches.begin() + position.index);
  return true;
}

bool operator==(const WatchSet& a, const WatchSet& b) {
  return a.set_ == b.set_ ||
         std::equal(a.begin(), a.end(), b.begin(), b.end(), [](const Watch* x, const Watch* y) {
           return watch_key(x) == watch_key(y) && x->connection == y->connection &&
                  x->number == y->number && x->depth == y->depth && x->relative() == y->relative();
         });
}

}  // namespace vxs::store
