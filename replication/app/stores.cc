#include "replication/app/stores.hh"

#include <algorithm>
#include <string_view>

#include "store/base/result.hh"

namespace vxs::replication {
namespace {

constexpr std::string_view kStoreKeyPrefix = "/vxs/store/";

}  // namespace

Result<std::optional<StoreEntry>> find_store(Etcd& etcd, const std::string& name) {
  const auto page = VXS_TRY(etcd.read(leader_request(name)));
  const auto leader = VXS_TRY(parse_leader_reply(name, page));
  if (!leader) return std::nullopt;
  return StoreEntry{name, page.keys[0].revision, *leader};
}

Result<std::vector<StoreEntry>> list_stores(Etcd& etcd) {
  std::vector<StoreEntry> stores;
  // Read one key per store and then skip to the next store, because a journal can have thousands of
  // keys.
  for (std::string from(kStoreKeyPrefix);;) {
    const auto page = VXS_TRY(etcd.read({.from = from,
                                         .to = end_of_prefix(kStoreKeyPrefix),
                                         .limit = 1,
                                         .revision = 0,
                                         .keys_only = true}));
    if (page.keys.empty()) return stores;
    std::string name = page.keys[0].key.substr(kStoreKeyPrefix.size());
    name.resize(std::min(name.find('/'), name.size()));
    from = end_of_prefix(std::string(kStoreKeyPrefix) + name + "/");
    auto store = VXS_TRY(find_store(etcd, name));
    if (store) stores.push_back(*std::move(store));
  }
}

}  // namespace vxs::replication
