#include "store/state/watch_set.hh"

#include <algorithm>

namespace vxs::store {

const Watch* WatchSet::find(std::string_view path, std::string_view token) const {
  const auto found = set_->find(Key(path, token));
  return found == set_->end() ? nullptr : found->get();
}

WatchSet::Set& WatchSet::unshare() {
  if (set_.use_count() > 1) set_ = std::make_shared<Set>(*set_);
  return *set_;
}

bool WatchSet::add(Watch watch) {
  if (find(watch.path, watch.token) != nullptr) return false;
  unshare().insert(std::make_shared<const Watch>(std::move(watch)));
  return true;
}

bool WatchSet::remove(std::string_view path, std::string_view token) {
  if (find(path, token) == nullptr) return false;
  Set& set = unshare();
  set.erase(set.find(Key(path, token)));
  return true;
}

bool operator==(const WatchSet& a, const WatchSet& b) {
  return a.set_ == b.set_ || std::equal(a.begin(), a.end(), b.begin(), b.end(),
                                        [](const auto& x, const auto& y) { return *x == *y; });
}

}  // namespace vxs::store
