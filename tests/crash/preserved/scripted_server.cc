#include "tests/crash/preserved/scripted_server.hh"

#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstring>
#include <iterator>
#include <stdexcept>
#include <utility>

#include "tests/crash/preserved/shared_state.hh"

namespace vxs::test::preserved {
namespace {

using support::Frame;
using support::zstrings;

const std::string kPerms("b0\0", 3);  // Guests have read and write access.

std::vector<std::string> split_strings(const std::string& payload) {
  std::vector<std::string> result;
  std::size_t start = 0;
  for (std::size_t nul = 0; (nul = payload.find('\0', start)) != std::string::npos;
       start = nul + 1) {
    result.push_back(payload.substr(start, nul - start));
  }
  return result;
}

bool modifies_pairs(const std::vector<ModelRequest>& changes) {
  return !changes.empty() && changes.front().path.starts_with("/soak/pair/");
}

bool matches(const std::string& path, const std::optional<std::uint32_t>& depth,
             const std::string& changed) {
  if (changed == path) return true;
  if (!changed.starts_with(path) || changed[path.size()] != '/') return false;
  const auto suffix = changed.begin() + static_cast<std::ptrdiff_t>(path.size());
  return !depth || std::count(suffix, changed.end(), '/') <= static_cast<std::ptrdiff_t>(*depth);
}

}  // namespace

ScriptedServer::ScriptedServer(Fault fault, std::uint64_t period)
    : fault_(fault), period_(period), store_("/soak", kPerms) {}

ScriptedServer::~ScriptedServer() {
  for (const auto& peer : peers_) close(*peer);
  peers_.clear();
  if (evtchn_fd_ >= 0) ::close(evtchn_fd_);
}

void ScriptedServer::serve_guests(fakexen::Machine& machine) {
  machine_ = &machine;
  const auto fd = machine.open_handle(true);
  if (!fd) throw std::runtime_error("open_handle");
  evtchn_fd_ = *fd;
  evtchn_handle_ = machine.find_handle(evtchn_fd_).value();
}

void ScriptedServer::close(Peer& peer) {
  if (peer.fd >= 0) ::close(std::exchange(peer.fd, -1));
}

std::unique_ptr<Link> ScriptedServer::connect() {
  std::array<int, 2> fds{};
  if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, fds.data()) != 0) {
    throw std::runtime_error("socketpair");
  }
  peers_.push_back(std::make_unique<Peer>());
  peers_.back()->fd = fds[0];
  return make_socket_link(fds[1]);
}

bool ScriptedServer::should_inject(Fault fault) {
  if (!fault_enabled_ || fault != fault_ || ++opportunities_ % period_ != 0) return false;
  ++faults_injected_;
  return true;
}

StoreDump ScriptedServer::dump(const std::string& root) const {
  StoreDump all = store_.dump();
  std::erase_if(all, [&root](const auto& node) {
    return node.first != root && !node.first.starts_with(root + '/');
  });
  return all;
}

void ScriptedServer::kill(bool close_sockets) {
  for (const auto& peer : peers_) {
    if (close_sockets && !peer->ring) close(*peer);
    if (should_inject(Fault::kLoseWatches)) peer->watches.clear();
    if (should_inject(Fault::kLoseTransactions)) peer->transactions.clear();
    if (should_inject(Fault::kLoseWatchDepths)) {
      for (auto& [token, watch] : peer->watches) watch.depth.reset();
    }
    if (should_inject(Fault::kDoomTransactions)) {
      for (auto& [id, transaction] : peer->transactions) transaction.doomed = true;
    }
  }
}

void ScriptedServer::serve() {
  poll_guests();
  for (const auto& peer : peers_) {
    if (peer->fd >= 0 || peer->ring) serve(*peer);
  }
  std::erase_if(peers_, [](const auto& peer) { return peer->fd < 0 && !peer->ring; });
  std::move(new_peers_.begin(), new_peers_.end(), std::back_inserter(peers_));
  new_peers_.clear();
}

void ScriptedServer::serve(Peer& peer) {
  if (peer.hung) return;
  std::array<char, 16384> chunk;
  ssize_t received = -1;
  if (peer.ring) peer.ring->receive(peer.in, peer.skip_notify);
  while (peer.fd >= 0 && (received = recv(peer.fd, chunk.data(), chunk.size(), 0)) > 0) {
    peer.in.append(chunk.data(), static_cast<std::size_t>(received));
  }
  while ((peer.fd >= 0 || peer.ring) && !peer.hung) {
    std::optional<Frame> frame;
    try {
      frame = support::take_frame(peer.in);
    } catch (const support::WireError&) {
      peer.hung = true;  // An injected fault has broken the framing.
    }
    if (!frame) break;
    handle(peer, *frame);
  }
  if (peer.ring) {
    if (!peer.skip_notify && !peer.out.empty() && should_inject(Fault::kNoNotification))
      peer.skip_notify = true;
    peer.out.erase(0, peer.ring->send(peer.out, peer.skip_notify));
    if (should_inject(Fault::kDisableRing)) peer.ring->page().set(support::GuestPage::kError, 2);
    if (should_inject(Fault::kBadIndices)) {
      peer.ring->page().set(support::GuestPage::kRspProd,
                            peer.ring->page().get(support::GuestPage::kRspCons) + 5000);
    }
    return;
  }
  if (peer.fd < 0) return;
  const ssize_t sent = send(peer.fd, peer.out.data(), peer.out.size(), MSG_NOSIGNAL);
  if (sent > 0) peer.out.erase(0, static_cast<std::size_t>(sent));
  if (received == 0) close(peer);
}

void ScriptedServer::handle(Peer& peer, const Frame& frame) {
  if (should_inject(Fault::kHang)) peer.hung = true;
  if (should_inject(Fault::kClose)) return close(peer);
  new_watch_token_.clear();
  Frame reply{frame.type, frame.req_id, frame.tx_id, std::string("OK\0", 3)};
  std::string error;
  try {
    error = execute(peer, frame, reply);
  } catch (const std::logic_error&) {
    error = "EINVAL";  // A malformed request, such as one parsed from corrupted input.
  }
  if (!error.empty()) {
    reply.type = support::kError;
    reply.payload = zstrings({error});
  }
  queue_reply(peer, std::move(reply));
  if (!new_watch_token_.empty() && !should_inject(Fault::kDropInitialEvent)) {
    queue_event(peer, peer.watches.at(new_watch_token_).path, new_watch_token_);
  }
}

std::string ScriptedServer::execute(Peer& peer, const Frame& frame, Frame& reply) {
  const auto strings = split_strings(frame.payload);
  if (frame.tx_id != 0 && !peer.transactions.contains(frame.tx_id)) return "ENOENT";
  switch (frame.type) {
    case support::kGetDomainPath:
      reply.payload = zstrings({"/local/domain/" + strings.at(0)});
      return "";
    case support::kRead:
      return read(peer, frame, reply);
    case support::kTransactionStart:
      reply.payload = zstrings({std::to_string(peer.next_tx)});
      peer.transactions.emplace(peer.next_tx++, Transaction{store_, {}, {}, false});
      return "";
    case support::kTransactionEnd:
      return end_transaction(peer, frame);
    case support::kWatch:
      return watch(peer, frame);
    case support::kUnwatch:
      return unwatch(peer, frame);
    case support::kResetWatches:
      peer.watches.clear();
      return "";
    case support::kIntroduce:
      return introduce(frame);
    case support::kRelease:
      return release(frame);
    case support::kIsDomainIntroduced:
      reply.payload =
          zstrings({find_guest(static_cast<std::uint32_t>(std::stoul(strings.at(0)))) ? "T" : "F"});
      return "";
    case support::kDirectory:
      reply.payload.clear();
      if (const StoreDump all = store_.dump(); all.contains(strings.at(0))) {
        for (const auto& child : all.at(strings[0]).children) reply.payload += zstrings({child});
      }
      return "";
    default:
      return modify(peer, frame);
  }
}

std::string ScriptedServer::read(Peer& peer, const Frame& frame, Frame& reply) {
  const std::string path = split_strings(frame.payload).at(0);
  const Model& view = frame.tx_id == 0 ? store_ : peer.transactions.at(frame.tx_id).view;
  const std::string* value = view.value(path);
  if (frame.tx_id != 0) {
    Transaction& transaction = peer.transactions.at(frame.tx_id);
    // Only the counter pairs have several writers, and every transaction reads them before writing,
    // so tracking these reads finds all conflicts.
    if (value != nullptr && path.starts_with("/soak/pair/")) transaction.reads[path] = *value;
  }
  if (value == nullptr) return "ENOENT";
  reply.payload = *value;
  if (const auto number = parse_decimal(*value);
      number > 0 && should_inject(Fault::kStaleCounter)) {
    reply.payload = std::to_string(number - 1);
  }
  return "";
}

void ScriptedServer::apply(const ModelRequest& request, std::uint32_t creator) {
  if (store_.apply(request, creator).empty()) fire(request.path);
}

std::string ScriptedServer::modify(Peer& peer, const Frame& frame) {
  const std::size_t nul = frame.payload.find('\0');
  const ModelRequest request{.type = static_cast<support::Type>(frame.type),
                             .path = frame.payload.substr(0, nul),
                             .argument = frame.payload.substr(nul + 1)};
  const std::uint32_t creator = peer.ring ? peer.ring->domid() : 0;
  if (frame.tx_id != 0) {
    Transaction& transaction = peer.transactions.at(frame.tx_id);
    transaction.changes.push_back(request);
    if (should_inject(Fault::kDirtyRead)) apply(request, creator);
    return transaction.view.apply(request, creator);
  }
  if (request.type == support::kWrite && should_inject(Fault::kLoseWrite)) return "";
  const std::string error = store_.apply(request, creator);
  if (error.empty()) fire(request.path);
  return error;
}

std::string ScriptedServer::end_transaction(Peer& peer, const Frame& frame) {
  Transaction transaction = std::move(peer.transactions.at(frame.tx_id));
  peer.transactions.erase(frame.tx_id);
  if (split_strings(frame.payload).at(0) != "T") return "";
  if (transaction.doomed) return "EAGAIN";
  const bool is_pair_commit = modifies_pairs(transaction.changes);
  bool conflict = false;
  for (const auto& [path, value] : transaction.reads) {
    const std::string* current = store_.value(path);
    if (current == nullptr || *current != value) conflict = true;
  }
  if (conflict && !(is_pair_commit && should_inject(Fault::kNoConflicts))) return "EAGAIN";
  std::vector<ModelRequest>& changes = transaction.changes;
  if (is_pair_commit && should_inject(Fault::kRepeatCommit)) repeated_commit_ = changes;
  if (changes.size() > 1 &&
      should_inject(is_pair_commit ? Fault::kPartialPairCommit : Fault::kPartialCommit)) {
    changes.resize(changes.size() / 2);
  }
  for (const ModelRequest& operation : changes)
    apply(operation, peer.ring ? peer.ring->domid() : 0);
  return is_pair_commit && should_inject(Fault::kCommitDespiteEagain) ? "EAGAIN" : "";
}

std::string ScriptedServer::watch(Peer& peer, const Frame& frame) {
  const auto strings = split_strings(frame.payload);
  Watch watch{.path = strings.at(0), .depth = std::nullopt};
  if (strings.size() > 2) watch.depth = static_cast<std::uint32_t>(std::stoul(strings[2]));
  if (!peer.watches.emplace(strings.at(1), std::move(watch)).second) return "EEXIST";
  new_watch_token_ = strings[1];
  return "";
}

std::string ScriptedServer::unwatch(Peer& peer, const Frame& frame) {
  return peer.watches.erase(split_strings(frame.payload).at(1)) == 1 ? "" : "ENOENT";
}

// Guests.

ScriptedServer::Peer* ScriptedServer::find_guest(std::uint32_t domid) {
  for (const auto* peers : {&peers_, &new_peers_}) {
    for (const auto& peer : *peers) {
      if (peer->ring && peer->ring->domid() == domid) return peer.get();
    }
  }
  return nullptr;
}

std::string ScriptedServer::introduce(const Frame& frame) {
  const auto strings = split_strings(frame.payload);
  const auto domid = static_cast<std::uint32_t>(std::stoul(strings.at(0)));
  const auto port = static_cast<fakexen::Port>(std::stoul(strings.at(2)));
  Peer* existing = find_guest(domid);
  if (existing != nullptr && existing->ring->is_stale()) {
    remove_domain(*existing);
    existing = nullptr;
  }
  if (existing != nullptr) {
    existing->ring->rebind(port);
    reset_ring(*existing);
    return "";
  }
  new_peers_.push_back(std::make_unique<Peer>());
  new_peers_.back()->ring = std::make_unique<ScriptedRing>(*machine_, evtchn_handle_, domid, port);
  new_peers_.back()->ring->reset_ring();
  if (!should_inject(Fault::kNoIntroduceEvent)) fire_special("@introduceDomain", domid);
  return "";
}

std::string ScriptedServer::release(const Frame& frame) {
  Peer* const existing =
      find_guest(static_cast<std::uint32_t>(std::stoul(split_strings(frame.payload).at(0))));
  if (existing == nullptr) return "ENOENT";
  remove_domain(*existing);
  return "";
}

void ScriptedServer::poll_guests() {
  for (const auto& peer : peers_) {
    if (!peer->ring) continue;
    if (!peer->ring->is_domain_alive()) {
      peer->death_ignored = peer->death_ignored || should_inject(Fault::kKeepDomain);
      if (!peer->death_ignored) remove_domain(*peer);
    } else if (peer->ring->reconnect_requested() && !should_inject(Fault::kIgnoreReconnect)) {
      reset_ring(*peer);
    }
  }
}

void ScriptedServer::reset_ring(Peer& peer) {
  if (!should_inject(Fault::kKeepWatches)) peer.watches.clear();
  if (!should_inject(Fault::kKeepInput)) peer.in.clear();
  peer.transactions.clear();
  peer.next_tx = 1;
  peer.out.clear();
  peer.held_reply.clear();
  peer.ring->reset_ring();
}

void ScriptedServer::remove_domain(Peer& peer) {
  const std::uint32_t domid = peer.ring->domid();
  const std::string owner = std::to_string(domid) + '\0';
  if (should_inject(Fault::kKeepPage)) peer.ring->leak_mapping();
  peer.ring.reset();
  if (!should_inject(Fault::kKeepNodes)) {
    for (const auto& [path, node] : store_.dump()) {
      if (node.perms.compare(1, owner.size(), owner) == 0) {
        apply({.type = support::kRm, .path = path, .argument = {}}, 0);
      }
    }
  }
  if (!should_inject(Fault::kNoReleaseEvent)) fire_special("@releaseDomain", domid);
}

void ScriptedServer::fire_special(const std::string& name, std::uint32_t domid) {
  for (const auto& peer : peers_) {
    for (const auto& [token, watch] : peer->watches) {
      if (watch.path == name) queue_event(*peer, name + '/' + std::to_string(domid), token);
    }
  }
}

void ScriptedServer::queue_event(Peer& peer, const std::string& path, const std::string& token) {
  peer.out += support::encode({support::kWatchEvent, 0, 0, zstrings({path, token})});
}

void ScriptedServer::fire(const std::string& path) {
  for (const auto& peer : peers_) {
    for (const auto& [token, watch] : peer->watches) {
      if (!matches(watch.path, watch.depth, path)) continue;
      if (path.ends_with("/beat") && should_inject(Fault::kDropEvent)) continue;
      queue_event(*peer, path, should_inject(Fault::kSpuriousEvent) ? "bogus" : token);
      if (should_inject(Fault::kDuplicateEvents)) queue_event(*peer, path, token);
    }
  }
  if (!repeated_commit_.empty() && path == repeated_commit_.front().path) {
    // Wait for other commits to advance the counter, so that repeating this one undoes them.
    if (parse_decimal(*store_.value(path)) > parse_decimal(repeated_commit_.front().argument) + 1) {
      for (const ModelRequest& operation : std::exchange(repeated_commit_, {}))
        (void)store_.apply(operation);
    }
  }
}

void ScriptedServer::queue_reply(Peer& peer, Frame reply) {
  const bool has_held_reply = !peer.held_reply.empty();
  if (should_inject(Fault::kWrongRequestId)) reply.req_id += 1;
  std::string bytes = support::encode(reply);
  if (should_inject(Fault::kLoseByte)) bytes.pop_back();
  if (should_inject(Fault::kLoseReply)) return;
  if (!has_held_reply && reply.type == support::kGetDomainPath &&
      should_inject(Fault::kSwapReplies)) {
    peer.held_reply = bytes;
    return;
  }
  peer.out += bytes;
  if (should_inject(Fault::kDuplicateReply)) peer.out += bytes;
  if (has_held_reply) peer.out += std::exchange(peer.held_reply, {});
}

}  // namespace vxs::test::preserved
