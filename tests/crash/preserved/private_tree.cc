#include "tests/crash/preserved/private_tree.hh"

#include <utility>

#include "tests/crash/preserved/reply_checks.hh"

namespace vxs::test::preserved {
namespace {

using support::Frame;
using support::zstrings;

constexpr std::size_t kMaxNodes = 40;
constexpr std::size_t kLargeValueSize = 3500;
// G1: a guest's node is limited to 2048 bytes, including permissions.
constexpr std::size_t kGuestLargeValueSize = 1800;

}  // namespace

PrivateTree::PrivateTree(std::size_t client, const std::string& perms, SharedState& shared,
                         std::uint64_t seed)
    : client_(client),
      root_perms_(perms),
      shared_(shared),
      random_(seed),
      expected_(client_root(client), perms),
      acknowledged_(client_root(client), perms) {
  const ModelRequest heartbeat{
      .type = support::kWrite, .path = heartbeat_path(client), .argument = "0"};
  (void)expected_.apply(heartbeat);
  (void)acknowledged_.apply(heartbeat);
}

std::string PrivateTree::make_value(std::size_t length) {
  // A unique serial number, followed by a pattern that depends on the byte position.
  std::string bytes = std::to_string(++serial_) + ' ';
  while (bytes.size() < length) {
    bytes.push_back(static_cast<char>((bytes.size() * 7 + serial_) & 0xff));
  }
  return bytes;
}

std::string PrivateTree::random_path(const Model& model) {
  if (random_below(2) == 0) {
    const std::string path = model.nth_path(random_below(1000));
    if (!path.empty() && !path.ends_with("/beat") && !path.ends_with("/big")) return path;
  }
  std::string path = model.root();
  for (auto depth = 1 + random_below(3); depth > 0; --depth) {
    path += "/n";
    path.push_back(static_cast<char>('a' + random_below(5)));
  }
  return path;
}

ModelRequest PrivateTree::random_change(const Model& model) {
  const auto roll = random_below(100);
  std::string path = random_path(model);
  if (roll < 22 || model.size() > kMaxNodes) {
    return {.type = support::kRm, .path = path, .argument = {}};
  }
  if (roll < 30) {
    std::string perms = "n" + std::to_string(domid_) + std::string(1, '\0');
    if (random_below(2) == 0)
      perms += "r" + std::to_string(1 + random_below(9)) + std::string(1, '\0');
    return {.type = support::kSetPerms, .path = path, .argument = perms};
  }
  if (roll < 38) return {.type = support::kMkdir, .path = path, .argument = {}};
  return {.type = support::kWrite, .path = path, .argument = make_value(random_below(60))};
}

void PrivateTree::submit(RequestTracker& tracker, ModelRequest request) {
  const std::string expected = expected_.apply(request, domid_);
  pending_.push_back({request});
  const auto type = request.type;
  std::string payload = request.payload();
  tracker.queue_request(type, std::move(payload), 0, [this, request, expected](const Frame& reply) {
    pending_.pop_front();
    if (std::string error = check_status(reply, expected); !error.empty()) return error;
    (void)acknowledged_.apply(request, domid_);
    if (expected.empty()) ++counts_.changes;
    return std::string();
  });
}

void PrivateTree::queue_change(RequestTracker& tracker) {
  submit(tracker, random_change(expected_));
}

void PrivateTree::queue_model_read(RequestTracker& tracker, const Model& model,
                                   std::uint32_t tx_id) {
  std::string path = random_below(5) == 0 ? random_path(model) : model.nth_path(random_below(1000));
  if (path.empty()) path = model.root();
  const std::string* found = model.value(path);
  const bool exists = found != nullptr;
  const std::string expected = exists ? *found : std::string();
  tracker.queue_request(support::kRead, zstrings({path}), tx_id,
                        [exists, expected](const Frame& reply) {
                          if (!exists)
                            return reply.error() == "ENOENT" ? "" : std::string("expected ENOENT");
                          if (reply.is_error() || reply.payload != expected) {
                            return "expected " + describe({support::kRead, 0, 0, expected});
                          }
                          return std::string();
                        });
}

void PrivateTree::queue_read(RequestTracker& tracker) {
  if (!shared_.checks_generations || random_below(2) == 0)
    return queue_model_read(tracker, expected_, 0);
  std::string path = expected_.nth_path(random_below(1000));
  if (path.empty()) path = root();
  // Replies arrive in order, so `acknowledged_` is then the state that the request has read.
  tracker.queue_request(support::kDirectoryPart, zstrings({path, "0"}), 0,
                        [this, path](const Frame& reply) -> std::string {
                          if (reply.is_error()) return "expected a generation";
                          if (acknowledged_.record_generation(path, std::stoull(reply.payload)))
                            return "";
                          return "the generation changed although the node was not modified";
                        });
}

void PrivateTree::adopt_generations(const StoreDump& dump) {
  if (shared_.checks_generations) acknowledged_.adopt_generations(dump);
}

void PrivateTree::queue_large_read(RequestTracker& tracker) {
  const std::string path = root() + "/big";
  const std::string* current = expected_.value(path);
  if (current == nullptr || (tx_state_ == TxState::kNone && random_below(50) == 0)) {
    if (tx_state_ != TxState::kNone) return queue_read(tracker);
    return submit(tracker,
                  {.type = support::kWrite,
                   .path = path,
                   .argument = make_value(domid_ == 0 ? kLargeValueSize : kGuestLargeValueSize)});
  }
  tracker.queue_request(support::kRead, zstrings({path}), 0,
                        [expected = *current](const Frame& reply) {
                          return !reply.is_error() && reply.payload == expected
                                     ? ""
                                     : "expected " + describe({support::kRead, 0, 0, expected});
                        });
}

bool PrivateTree::advance_heartbeat(RequestTracker& tracker) {
  Heartbeat& heartbeat = shared_.heartbeats[client_];
  if (tx_state_ != TxState::kNone || !heartbeat.can_advance()) return false;
  const ModelRequest request{.type = support::kWrite,
                             .path = heartbeat_path(client_),
                             .argument = std::to_string(heartbeat.advance())};
  (void)expected_.apply(request, domid_);
  pending_.push_back({request});
  tracker.queue_request(request.type, request.payload(), 0, [this, request](const Frame& reply) {
    pending_.pop_front();
    if (std::string error = check_status(reply, ""); !error.empty()) return error;
    (void)acknowledged_.apply(request, domid_);
    ++counts_.changes;
    shared_.heartbeats[client_].on_acknowledged(Clock::now());
    return std::string();
  });
  return true;
}

void PrivateTree::begin_transaction(RequestTracker& tracker) {
  tx_state_ = TxState::kStarting;
  kills_at_start_ = shared_.kills;
  tx_model_ = expected_;
  operations_.clear();
  tracker.queue_request(support::kTransactionStart, zstrings({""}), 0, [this](const Frame& reply) {
    tx_state_ = TxState::kOpen;
    return check_transaction_start(reply, tx_id_);
  });
}

void PrivateTree::queue_transaction_operation(RequestTracker& tracker) {
  if (random_below(3) == 0) return queue_model_read(tracker, *tx_model_, tx_id_);
  ModelRequest request = random_change(*tx_model_);
  const std::string expected = tx_model_->apply(request, domid_);
  tracker.queue_request(request.type, request.payload(), tx_id_,
                        [expected](const Frame& reply) { return check_status(reply, expected); });
  operations_.push_back(std::move(request));
}

void PrivateTree::end_transaction(RequestTracker& tracker, bool commit) {
  Heartbeat& heartbeat = shared_.heartbeats[client_];
  const bool updates_heartbeat = commit && heartbeat.can_advance() && random_below(2) == 0;
  if (updates_heartbeat) {
    ModelRequest request{.type = support::kWrite,
                         .path = heartbeat_path(client_),
                         .argument = std::to_string(heartbeat.advance())};
    (void)tx_model_->apply(request, domid_);
    tracker.queue_request(request.type, request.payload(), tx_id_,
                          [](const Frame& reply) { return check_status(reply, ""); });
    operations_.push_back(std::move(request));
  }
  tx_state_ = TxState::kEnding;
  pending_.push_back(commit ? operations_ : std::vector<ModelRequest>());
  tracker.queue_request(support::kTransactionEnd, zstrings({commit ? "T" : "F"}), tx_id_,
                        [this, commit, updates_heartbeat](const Frame& reply) {
                          return on_transaction_end(reply, commit, updates_heartbeat);
                        });
}

std::string PrivateTree::on_transaction_end(const Frame& reply, bool commit,
                                            bool updates_heartbeat) {
  const std::vector<ModelRequest> operations = std::move(pending_.front());
  pending_.pop_front();
  tx_state_ = TxState::kNone;
  tx_model_.reset();
  const bool spans_kill = shared_.kills != kills_at_start_;
  if (commit && spans_kill && reply.error() == "EAGAIN") {
    ++counts_.doomed;
    if (updates_heartbeat) shared_.heartbeats[client_].on_rejected();
    return "";
  }
  // No other client modifies this subtree, so the transaction cannot conflict.
  if (std::string error = check_status(reply, ""); !error.empty()) return error;
  for (const ModelRequest& operation : operations) {
    (void)expected_.apply(operation, domid_);
    (void)acknowledged_.apply(operation, domid_);
  }
  if (updates_heartbeat) shared_.heartbeats[client_].on_acknowledged(Clock::now());
  if (commit) {
    ++counts_.commits;
    if (spans_kill) ++counts_.commits_across_kill;
  }
  return "";
}

void PrivateTree::on_disconnected() {
  tx_state_ = TxState::kNone;
  tx_model_.reset();
  if (is_in_sync()) expected_ = acknowledged_;
}

void PrivateTree::on_domain_destroyed() {
  tx_state_ = TxState::kNone;
  tx_model_.reset();
  pending_.clear();
}

void PrivateTree::on_domain_created(std::uint32_t domid) {
  domid_ = domid;
  acknowledged_ = Model(client_root(client_), root_perms_);
  (void)acknowledged_.apply({.type = support::kWrite,
                             .path = heartbeat_path(client_),
                             .argument = std::to_string(shared_.heartbeats[client_].min_value())});
  expected_ = acknowledged_;
}

std::string PrivateTree::resync(const StoreDump& dump, Time now) {
  Model candidate = acknowledged_;
  std::string error = candidate.compare(dump);
  while (!error.empty() && !pending_.empty()) {
    for (const ModelRequest& operation : pending_.front()) (void)candidate.apply(operation, domid_);
    pending_.pop_front();
    if (std::string difference = candidate.compare(dump); difference.empty()) error.clear();
  }
  if (!error.empty()) {
    return "no prefix of the unanswered changes explains the subtree; compared with the "
           "acknowledged state: " +
           error;
  }
  pending_.clear();
  expected_ = acknowledged_ = candidate;
  const auto number = parse_decimal(*expected_.value(heartbeat_path(client_)));
  if (number < 0 || !shared_.heartbeats[client_].resync(static_cast<std::uint64_t>(number), now)) {
    return "unexpected heartbeat value " + *expected_.value(heartbeat_path(client_));
  }
  return "";
}

}  // namespace vxs::test::preserved
