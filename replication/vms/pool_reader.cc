#include "replication/vms/pool_reader.hh"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <span>
#include <string>
#include <utility>

#include "store/base/text.hh"
#include "store/xen/uuid.hh"

namespace vxs::replication {
namespace {

constexpr std::string_view kStoreKeyPrefix = "/vxs/store/";
constexpr std::int64_t kMaxVmKeysPerPage = 4096;
/// Limits the keys that are read in search of stores, because most of them are journal chunks.
constexpr std::int64_t kKeysPerSearch = 16;
/// A failed request is retried at this fraction of its size, in case it timed out because a host
/// has written large values.
constexpr int kRetryDivisor = 8;
/// The limits of one host's VM list. Xen cannot run more than 32,751 guests.
constexpr std::size_t kMaxListKeys = 33'000, kMaxListBytes = 32 << 20;

class PoolReader {
 public:
  PoolReader(Etcd& etcd, VmSelection selection) : etcd_(etcd), selection_(selection) {}

  Result<std::vector<PoolStore>> read(std::int64_t now) {
    // A trivial read fixes the revision, so that it is as close to `now` as possible.
    const Page first = VXS_TRY(etcd_.read({.from = std::string(kStoreKeyPrefix)}));
    revision_ = first.revision;
    VXS_TRY(read_vm_lists());
    VXS_TRY(find_other_stores());
    VXS_TRY(read_leader_keys());
    std::vector<PoolStore> stores;
    for (auto& [prefix, store] : stores_) {
      store.read_at = now;
      if (store.leader || !store.error.empty()) stores.push_back(std::move(store));
    }
    std::ranges::sort(stores, {}, &PoolStore::name);
    return stores;
  }

 private:
  PoolStore& add_store(std::string_view name) {
    PoolStore& store = stores_[store_prefix(name)];
    store.name = name;
    return store;
  }

  Result<void> read_vm_lists() {
    ReadRequest request{.from = std::string(kVmKeyPrefix),
                        .to = end_of_prefix(kVmKeyPrefix),
                        .limit = kMaxVmKeysPerPage,
                        .revision = revision_};
    PoolStore* store = nullptr;
    std::size_t keys = 0, bytes = 0;  // read so far for `store`
    const auto is_too_large = [&] { return keys > kMaxListKeys || bytes > kMaxListBytes; };
    for (;;) {
      const auto page = etcd_.read(request);
      if (!page && request.limit == 1) return tl::unexpected(page.error());
      request.limit = std::clamp<std::int64_t>(
          page ? request.limit * 2 : request.limit / kRetryDivisor, 1, kMaxVmKeysPerPage);
      if (!page) continue;
      for (const KeyValue& key : page->keys) {
        const auto names = split_once(std::string_view(key.key).substr(kVmKeyPrefix.size()), "/");
        if (!names || !is_valid_name(names->first)) continue;
        if (store == nullptr || store->name != names->first) {
          store = &add_store(names->first);
          keys = bytes = 0;
        }
        ++keys;
        bytes += key.key.size() + key.value.size();
        if (is_too_large()) {
          store->error = fmt::format("too much data under {}", vm_prefix(store->name));
        } else if (!add_vm_key(*store, names->second, key.value) && store->error.empty()) {
          store->error = fmt::format("invalid value of {}: expected a JSON object", key.key);
        }
      }
      if (!page->more || page->keys.empty()) return {};
      request.from = page->keys.back().key + '\0';
      if (store != nullptr && is_too_large())
        request.from = std::max(request.from, end_of_prefix(vm_prefix(store->name)));
    }
  }

  /// Returns false if the value is invalid. Ignores unknown keys, which a later version may add.
  bool add_vm_key(PoolStore& store, std::string_view name, const std::string& value) const {
    if (name == kXenstoreKey) {
      const auto status = parse_xenstore_status(value);
      if (status) store.xenstore = *status;
      return status.has_value();
    }
    if (selection_ == VmSelection::kLastBoot && name == kLastBootKey) {
      auto last_boot = parse_last_boot(value);
      if (last_boot) store.vms = std::move(last_boot->vms);
      return last_boot.has_value();
    }
    if (selection_ == VmSelection::kLastBoot || !xen::is_uuid(name)) return true;
    auto vm = parse_vm(name, value);
    if (!vm) return false;
    store.vms.push_back(*std::move(vm));
    return true;
  }

  /// Finds the stores that have no VM list, by searching the key ranges between the known stores.
  Result<void> find_other_stores() {
    std::vector<ReadRequest> gaps;
    const auto add_gap = [&gaps](const std::string& from, const std::string& to) {
      if (from < to)
        gaps.push_back({.from = from, .to = to, .limit = kKeysPerSearch, .keys_only = true});
    };
    std::string from(kStoreKeyPrefix);
    for (const auto& [prefix, store] : stores_) {
      add_gap(from, prefix);
      from = end_of_prefix(prefix);
    }
    add_gap(from, end_of_prefix(kStoreKeyPrefix));
    while (!gaps.empty()) {
      const std::vector<ReadRequest> searched = std::exchange(gaps, {});
      const std::vector<Page> pages = VXS_TRY(read_all(searched));
      for (std::size_t i = 0; i < pages.size(); ++i) {
        for (const KeyValue& key : pages[i].keys) {
          const auto names =
              split_once(std::string_view(key.key).substr(kStoreKeyPrefix.size()), "/");
          from = names ? end_of_prefix(store_prefix(names->first)) : key.key + '\0';
          if (names && is_valid_name(names->first)) add_store(names->first);
        }
        if (pages[i].more && !pages[i].keys.empty()) add_gap(from, searched[i].to);
      }
    }
    return {};
  }

  Result<void> read_leader_keys() {
    std::vector<ReadRequest> requests;
    for (const auto& [prefix, store] : stores_) {
      requests.push_back(leader_request(store.name));
      requests.back().limit = 2;  // a second key is enough to show that the format is wrong
    }
    const std::vector<Page> pages = VXS_TRY(read_all(requests));
    auto page = pages.begin();
    for (auto& [prefix, store] : stores_) {
      const auto leader = parse_leader_reply(store.name, *page++);
      if (!leader) {
        store.error = leader.error().text();
      } else if (!*leader && !store.vms.empty()) {
        store.error = fmt::format("{} is missing", leader_key_name(store.name));
      } else {
        store.leader = *leader;
      }
    }
    return {};
  }

  Result<std::vector<Page>> read_all(std::vector<ReadRequest> requests) {
    for (ReadRequest& request : requests) request.revision = revision_;
    std::vector<Page> pages;
    for (std::size_t size = kMaxReadsPerBatch; pages.size() < requests.size();) {
      size = std::min(size, requests.size() - pages.size());
      auto batch = etcd_.read_batch(std::span(requests).subspan(pages.size(), size));
      if (!batch && size == 1) return tl::unexpected(batch.error());
      size = std::clamp<std::size_t>(batch ? size * 2 : size / kRetryDivisor, 1, kMaxReadsPerBatch);
      if (batch) std::ranges::move(*batch, std::back_inserter(pages));
    }
    return pages;
  }

  Etcd& etcd_;
  const VmSelection selection_;
  std::int64_t revision_ = 0;
  std::map<std::string, PoolStore> stores_;  ///< keyed by store_prefix(), to be in etcd's order
};

}  // namespace

Result<std::vector<PoolStore>> read_pool(Etcd& etcd, VmSelection selection, std::int64_t now) {
  return PoolReader(etcd, selection).read(now);
}

}  // namespace vxs::replication
