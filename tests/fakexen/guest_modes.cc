#include "tests/fakexen/guest_modes.hh"

#include <array>
#include <cstdlib>

namespace vxs::fakexen {
namespace {

using support::FakeGuest;
using support::Frame;
using support::GuestPage;
using support::WireError;
using support::zstrings;

constexpr uint32_t kReconnectFeature = 1;

}  // namespace

void BusyGuest::expect_ok(const Frame& reply, const char* request_name) {
  if (reply.is_error())
    throw WireError(std::string(request_name) + " failed with " + reply.error());
}

void BusyGuest::verify_node(const std::string& key) {
  const Frame reply = guest_.call(support::kRead, zstrings({key}));
  const auto expected = nodes_.find(key);
  const bool matches = expected == nodes_.end()
                           ? reply.error() == "ENOENT"
                           : !reply.is_error() && reply.payload == expected->second;
  if (!matches) throw WireError(key + " has an unexpected value: " + reply.payload);
}

void BusyGuest::run_watch() {
  const std::string path = random_key();
  const std::string token = std::to_string(random_());
  expect_ok(guest_.call(support::kWatch, zstrings({path, token})), "WATCH");
  guest_.drain();
  nodes_[path] = random_value();
  expect_ok(guest_.call(support::kWrite, zstrings({path}) + nodes_[path]), "WRITE");
  bool received = false;
  for (const auto& event : guest_.drain()) {
    received = received || (event.path == path && event.token == token);
  }
  if (!received) throw WireError("no watch event for " + path);
  expect_ok(guest_.call(support::kUnwatch, zstrings({path, token})), "UNWATCH");
}

void BusyGuest::run_transaction() {
  const Frame start = guest_.call(support::kTransactionStart, zstrings({""}));
  expect_ok(start, "TRANSACTION_START");
  const auto id = static_cast<uint32_t>(std::strtoul(start.payload.c_str(), nullptr, 10));
  std::map<std::string, std::string> written;
  for (unsigned i = random_below(4); i > 0; --i) {
    const std::string path = random_key();
    written[path] = random_value();
    expect_ok(guest_.call(support::kWrite, zstrings({path}) + written[path], id), "WRITE");
  }
  const bool commit = random_below(4) != 0;
  const Frame end = guest_.call(support::kTransactionEnd, zstrings({commit ? "T" : "F"}), id);
  if (end.error() == "EAGAIN") return;  // another client changed an ancestor node
  expect_ok(end, "TRANSACTION_END");
  if (commit) written.merge(nodes_);
  if (commit) nodes_ = std::move(written);
}

void BusyGuest::step() {
  const std::string path = random_key();
  switch (random_below(6)) {
    case 0:
      return verify_node(path);
    case 1:
      expect_ok(guest_.call(support::kWrite, zstrings({"busy"})), "WRITE");
      guest_.call(support::kRm, zstrings({path}));
      nodes_.erase(path);
      return verify_node(path);
    case 2:
      return run_watch();
    case 3:
      return run_transaction();
    default:
      nodes_[path] = random_value();
      expect_ok(guest_.call(support::kWrite, zstrings({path}) + nodes_[path]), "WRITE");
      return verify_node(path);
  }
}

void corrupt_indices(FakeGuest& guest, std::mt19937_64& random) {
  GuestPage& page = guest.page();
  constexpr std::array kIndices{GuestPage::kReqCons, GuestPage::kReqProd, GuestPage::kRspCons,
                                GuestPage::kRspProd};
  const unsigned count = 1 + static_cast<unsigned>(random() % kIndices.size());
  for (unsigned i = 0; i < count; ++i) {
    // Half of the values are close to the current index, to provoke off-by-one errors.
    const GuestPage::Field field = kIndices[random() % kIndices.size()];
    const auto arbitrary = static_cast<uint32_t>(random());
    const auto nearby = page.get(field) + static_cast<uint32_t>(random() % 2051) - 1025;
    page.set(field, random() % 2 == 0 ? arbitrary : nearby);
  }
  guest.notify();
}

bool reconnect(FakeGuest& guest, std::chrono::milliseconds timeout) {
  if ((guest.page().get(GuestPage::kFeatures) & kReconnectFeature) == 0) return false;
  guest.page().set(GuestPage::kConnection, 1);
  guest.notify();
  if (!guest.wait_for_field(GuestPage::kConnection, 0, timeout)) return false;
  guest.reinitialise();
  return true;
}

}  // namespace vxs::fakexen
