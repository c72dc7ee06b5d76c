#include "tests/support/store/state_changes.hh"

#include <iterator>

namespace vxs::store::test {
namespace {

std::uint64_t random_u64(std::mt19937_64& random) {
  switch (random() % 4) {
    case 0:
      return 0;
    case 1:
      return random();
    case 2:
      return ~std::uint64_t{0};
    default:
      return random() % 300;
  }
}
std::uint32_t random_u32(std::mt19937_64& random) {
  return static_cast<std::uint32_t>(random_u64(random));
}
DomId random_domid(std::mt19937_64& random) { return static_cast<DomId>(random_u64(random)); }

template <typename Map>
auto pick(std::mt19937_64& random, const Map& map) {
  return std::next(map.begin(), static_cast<std::ptrdiff_t>(random() % map.size()));
}

}  // namespace

void make_random_change(std::mt19937_64& random, OwnedStateChange& out) {
  out.path = random() % 5 == 0 ? "@releaseDomain" : "/" + std::string(random() % 200, 'p');
  out.token = std::string(random() % 40, static_cast<char>(random()));
  const bool flag = random() % 2 == 0;
  const std::optional<std::uint32_t> number =
      flag ? std::optional<std::uint32_t>(random_u32(random)) : std::nullopt;
  switch (random() % std::variant_size_v<StateChange>) {
    case 0:
      out.change = WatchAdded{random_u64(random), out.path, out.token, number, random() % 2 == 0};
      break;
    case 1:
      out.change = WatchRemoved{random_u64(random), out.path, out.token};
      break;
    case 2:
      out.change = ConnectionReset{random_u64(random), flag};
      break;
    case 3: {
      DomainDiscovered known{random_domid(random), random_u64(random), {}, random_u64(random)};
      if (flag) {
        for (auto& byte : known.handle) byte = static_cast<std::uint8_t>(random());
      }
      out.change = known;
      break;
    }
    case 4: {
      DomainIntroduced ring{random_domid(random), random_u64(random), random_u64(random),
                            random_u64(random), random_u32(random)};
      if (flag) {
        for (auto& byte : ring.handle) byte = static_cast<std::uint8_t>(random());
      }
      out.change = ring;
      break;
    }
    case 5:
      out.change = DomainRemoved{random_domid(random)};
      break;
    case 6:
      out.change = DomainShutdown{
          random_domid(random), flag,
          number ? std::optional(static_cast<std::uint8_t>(random() % 7)) : std::nullopt};
      break;
    case 7:
      out.change = DomainTarget{random_domid(random), random_domid(random)};
      break;
    case 8:
      out.change = DomainFeatures{random_domid(random), random_u32(random)};
      break;
    case 9:
      out.change = RequestRefused{
          random_domid(random), random_u64(random),     "WRITE", "ENOSPC", out.path, out.token,
          random_u32(random),   random_u64(random) | 1U};
      break;
    default:
      out.change = QuotaSet{number ? std::optional<DomId>(random_domid(random)) : std::nullopt,
                            out.path, random_u32(random), random() % 2 == 0};
      break;
  }
}

void make_valid_change(std::mt19937_64& random, const SystemState& state, OwnedStateChange& out) {
  const auto roll = random() % 20;
  const bool flag = random() % 2 == 0;
  const ConnectionId connection = 1 + random() % 6;
  if (roll < 6) {  // add a watch, or remove it if it already exists
    out.path = random() % 8 == 0 ? "@introduceDomain" : "/w" + std::to_string(random() % 4);
    out.token = std::string(random() % 2, 't');
    const auto watcher = state.connections.find(connection);
    if (watcher != state.connections.end() &&
        watcher->second.watches.find(out.path, out.token) != nullptr) {
      out.change = WatchRemoved{connection, out.path, out.token};
    } else {
      WatchAdded added{connection, out.path, out.token, {}, random() % 3 == 0};
      if (flag) added.depth = static_cast<std::uint32_t>(random() % 3);
      out.change = added;
    }
    return;
  }
  if (roll == 6) {
    out.change = ConnectionReset{connection, flag};
    return;
  }
  if (roll < 9 || state.domains.empty()) {
    const auto domid = static_cast<DomId>(random() % 8);
    if (!state.domains.contains(domid)) {
      DomainDiscovered known{domid, random() % 100, {}, random()};
      known.handle[3] = static_cast<std::uint8_t>(random());
      out.change = known;
      return;
    }
  }
  if (roll == 9 || state.domains.empty()) {
    out.path = flag ? "nodes" : "watches";
    out.change =
        QuotaSet{{}, out.path, static_cast<std::uint32_t>(random() % 5000), random() % 3 == 0};
    return;
  }
  const auto& [domid, domain] = *pick(random, state.domains);
  if (roll < 13) {
    DomainIntroduced ring{domid, domain.incarnation, connection, random(),
                          static_cast<std::uint32_t>(random())};
    if (domain.introduced) ring.connection = domain.connection;
    out.change = ring;
  } else if (roll < 14) {
    out.change = DomainRemoved{domid};
  } else if (roll < 15) {
    out.change = DomainShutdown{domid, flag};
  } else if (roll < 16) {
    out.change = DomainTarget{domid, flag ? DomId{0} : static_cast<DomId>(random())};
  } else if (roll < 17) {
    out.change = DomainFeatures{domid, static_cast<std::uint32_t>(random() % 4)};
  } else {
    out.path = flag ? "nodes" : "watches";
    out.change = QuotaSet{domid, out.path, static_cast<std::uint32_t>(random() % 5000)};
  }
}

}  // namespace vxs::store::test
