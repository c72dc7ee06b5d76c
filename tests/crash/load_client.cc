#include "tests/crash/load_client.hh"

#include <algorithm>
#include <stdexcept>
#include <utility>

namespace vxs::test {
namespace {

using support::Frame;
using support::WireClient;
using support::WireError;
using support::zstrings;

constexpr std::size_t kMaxNodes = 60;
const std::string kPerms("n0\0", 3);

[[noreturn]] void throw_unexpected_reply(const std::string& operation, const std::string& actual,
                                         const std::string& expected) {
  throw std::runtime_error(operation + " returned " + quote_bytes(actual) + ", expected " +
                           quote_bytes(expected));
}

void expect_ok(const Frame& reply, const std::string& operation) {
  if (reply.is_error()) throw_unexpected_reply(operation, reply.error(), "OK");
}

}  // namespace

LoadClient::LoadClient(std::size_t index, std::uint64_t seed, bool lossy, SharedLoad& shared)
    : index_(index),
      lossy_(lossy),
      shared_(shared),
      random_(seed),
      model_("/soak/c" + std::to_string(index), kPerms),
      past_states_{model_} {}

void LoadClient::run(const std::string& socket_path) {
  try {
    WireClient client(socket_path);
    while (true) run_random_operation(client);
  } catch (const WireError& error) {
    if (!shared_.killing)
      failure_ = std::string("connection lost before the kill: ") + error.what();
  } catch (const std::exception& error) {
    failure_ = error.what();
  }
}

void LoadClient::run_random_operation(WireClient& client) {
  const auto roll = random_below(100);
  if (roll < 45) return run_change(client);
  if (roll < 60) return run_transaction(client);
  if (roll < 65) return increment_shared(client);
  if (roll < 90) return read_own_node(client);
  read_peer_counter(client);
}

std::string LoadClient::random_path() {
  // Often pick an existing node, so that values are overwritten and subtrees are removed.
  if (random_below(2) == 0) {
    if (std::string path = model_.nth_path(random_below(1000)); !path.empty()) return path;
  }
  std::string path = model_.root();
  for (auto depth = 1 + random_below(4); depth > 0; --depth) {
    path += "/n";
    path.push_back(static_cast<char>('a' + random_below(5)));
  }
  return path;
}

ModelRequest LoadClient::random_request() {
  const auto roll = random_below(100);
  if (roll < 15) {
    return {.type = support::kWrite,
            .path = model_.root() + "/counter",
            .argument = std::to_string(++counter_)};
  }
  std::string path = random_path();
  if (path.ends_with("/counter")) path = model_.root() + "/other";
  if (roll < 30 || model_.size() > kMaxNodes) {
    return {.type = support::kRm, .path = path, .argument = {}};
  }
  if (roll < 40) {
    std::string perms("n0\0", 3);
    for (auto n = random_below(3); n > 0; --n) {
      perms += "rwb"[random_below(3)] + std::to_string(1 + random_below(9)) + std::string(1, '\0');
    }
    return {.type = support::kSetPerms, .path = path, .argument = perms};
  }
  if (roll < 48) return {.type = support::kMkdir, .path = path, .argument = {}};
  std::string value(random_below(12) == 0 ? random_below(3500) : random_below(40), '\0');
  for (char& byte : value) byte = static_cast<char>(random_below(256));
  return {.type = support::kWrite, .path = path, .argument = value};
}

void LoadClient::send(WireClient& client, Model& model, const ModelRequest& request,
                      std::uint32_t tx_id) {
  const std::string expected = model.apply(request);
  const Frame reply = client.call(request.type, request.payload(), tx_id);
  if (reply.error() != expected) {
    throw_unexpected_reply(support::type_name(request.type) + " " + request.path, reply.error(),
                           expected);
  }
}

void LoadClient::acknowledge() {
  model_ = std::move(*pending_model_);
  pending_model_.reset();
  ++acknowledged_;
  if (lossy_) past_states_.push_back(model_);
}

void LoadClient::run_change(WireClient& client) {
  const ModelRequest request = random_request();
  pending_model_ = model_;
  send(client, *pending_model_, request, 0);
  acknowledge();
}

void LoadClient::run_transaction(WireClient& client) {
  const Frame start_reply = client.call(support::kTransactionStart, zstrings({""}));
  expect_ok(start_reply, "TRANSACTION_START");
  const auto id = static_cast<std::uint32_t>(std::stoul(start_reply.payload));
  Model tx_model = model_;
  for (auto n = 1 + random_below(6); n > 0; --n) send(client, tx_model, random_request(), id);
  if (random_below(5) == 0) {
    expect_ok(client.call(support::kTransactionEnd, zstrings({"F"}), id), "TRANSACTION_END F");
    return;
  }
  pending_model_ = std::move(tx_model);
  // No other client modifies this subtree, so the commit cannot conflict.
  expect_ok(client.call(support::kTransactionEnd, zstrings({"T"}), id), "TRANSACTION_END T");
  acknowledge();
}

void LoadClient::increment_shared(WireClient& client) {
  const Frame start_reply = client.call(support::kTransactionStart, zstrings({""}));
  expect_ok(start_reply, "TRANSACTION_START");
  const auto id = static_cast<std::uint32_t>(std::stoul(start_reply.payload));
  const Frame value = client.call(support::kRead, zstrings({"/soak/shared"}), id);
  expect_ok(value, "READ /soak/shared");
  const std::string next = std::to_string(std::stoull(value.payload) + 1);
  std::string payload = zstrings({"/soak/shared"}) + next;
  expect_ok(client.call(support::kWrite, payload, id), "WRITE /soak/shared");
  ++shared_.increments_in_flight;
  const Frame end_reply = client.call(support::kTransactionEnd, zstrings({"T"}), id);
  if (end_reply.error() == "EAGAIN") {
    ++shared_.conflicts;
  } else {
    expect_ok(end_reply, "TRANSACTION_END T");
    ++shared_.increments;
  }
  --shared_.increments_in_flight;
}

void LoadClient::read_own_node(WireClient& client) {
  const std::string path = model_.nth_path(random_below(1000));
  if (path.empty()) return;
  const Frame value = client.call(support::kRead, zstrings({path}));
  if (value.is_error() || value.payload != *model_.value(path)) {
    throw_unexpected_reply("READ " + path, value.payload, *model_.value(path));
  }
  const Frame part = client.call(support::kDirectoryPart, zstrings({path, "0"}));
  expect_ok(part, "DIRECTORY_PART " + path);
  if (!model_.record_generation(path, std::stoull(part.payload))) {
    throw std::runtime_error(path + ": generation changed although the node was not modified");
  }
}

void LoadClient::read_peer_counter(WireClient& client) {
  const auto other = random_below(shared_.counters_seen.size());
  const Frame value =
      client.call(support::kRead, zstrings({"/soak/c" + std::to_string(other) + "/counter"}));
  if (value.is_error() || other == index_) return;
  const std::uint64_t seen = std::stoull(value.payload);
  auto& highest = shared_.counters_seen[other];
  auto before = highest.load();
  while (before < seen && !highest.compare_exchange_weak(before, seen)) {
  }
}

std::string LoadClient::verify(const StoreDump& dump) {
  const auto adopt = [&](Model found) {
    model_ = std::move(found);
    model_.adopt_generations(dump);
    pending_model_.reset();
    past_states_.assign(1, model_);
    return std::string();
  };
  if (lossy_) {
    if (pending_model_) past_states_.push_back(*pending_model_);
    const auto found =
        std::find_if(past_states_.rbegin(), past_states_.rend(),
                     [&](const Model& model) { return model.compare(dump, true).empty(); });
    if (found != past_states_.rend()) return adopt(*found);
    return "matches none of the " + std::to_string(past_states_.size()) +
           " earlier states; difference from the latest: " +
           past_states_.back().compare(dump, true);
  }
  const std::string text = model_.compare(dump);
  if (pending_model_ && pending_model_->compare(dump).empty()) {
    adopt(*pending_model_);
  } else if (text.empty()) {
    adopt(Model(model_));
  } else if (pending_model_) {
    return "mismatch both with the in-flight request (" + pending_model_->compare(dump) +
           ") and without it (" + text + ")";
  } else {
    return text;
  }
  const std::string* counter = model_.value(model_.root() + "/counter");
  const std::uint64_t value = counter == nullptr ? 0 : std::stoull(*counter);
  const std::uint64_t seen = shared_.counters_seen[index_];
  if (value < seen) {
    return "another client read counter " + std::to_string(seen) + ", but the recovered value is " +
           std::to_string(value);
  }
  return "";
}

std::uint64_t LoadClient::reset_acknowledged_count() { return std::exchange(acknowledged_, 0); }

}  // namespace vxs::test
