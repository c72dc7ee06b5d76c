#include "tests/integration/differential/lockstep.hh"

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <system_error>
#include <utility>

#include "tests/support/fake_guest.hh"
#include "tests/support/wire_client.hh"

namespace vxs::differential {
namespace {

using support::Event;
using support::Frame;
using support::WireError;
using support::zstrings;

constexpr uint32_t kRequestId = 4242;
constexpr unsigned kMaxParts = 200;

std::string format_events(const Observation& observation) {
  std::string text;
  for (unsigned client = 0; client < kClients; ++client) {
    for (const Event& event : observation.events[client]) {
      const std::string recipient = is_guest(client) ? "guest " + std::to_string(domid_of(client))
                                                     : "client " + std::to_string(client);
      text += "\n      event to " + recipient + ": " + quote(event.path) + " " + quote(event.token);
    }
  }
  if (observation.events_before_reply > 0) {
    text +=
        "\n      " + std::to_string(observation.events_before_reply) + " of them before the reply";
  }
  return text;
}

bool is_final_part(const Frame& reply) {
  const std::string& names = reply.payload;
  return names == std::string(1, '\0') || names.ends_with(std::string(2, '\0'));
}

std::string format_reachable(const Observation& observation) {
  std::string text;
  for (unsigned client = kSockets; client < kClients; ++client) {
    if (observation.reachable[client]) text += " " + std::to_string(domid_of(client));
  }
  return text.empty() ? "" : "\n      connected guests:" + text;
}

// Returns the error name, "OK" or "broken", for use in a difference's signature.
std::string reply_status(const Observation& observation) {
  if (!observation.failure.empty()) return "broken";
  return observation.reply.is_error() ? observation.reply.error() : "OK";
}

}  // namespace

std::string format_reply(const Observation& observation) {
  if (!observation.failure.empty()) return observation.failure;
  if (observation.reply.is_error()) return observation.reply.error();
  const std::string generation =
      observation.generation.empty() ? "" : " generation " + observation.generation;
  return quote(observation.reply.payload) + generation;
}

Side::Side(const StartServer& start) : server_(start()), clients_(kClients) {
  for (unsigned i = 0; i < kSockets; ++i) {
    clients_[i] = std::make_unique<support::WireClient>(server_->socket_path());
  }
}

GuestState Side::guest_state() {
  GuestState state;
  for (unsigned client = 0; client < kClients; ++client) {
    if (!is_guest(client)) {
      state.reachable[client] = true;
    } else if (server_->machine() != nullptr) {
      auto& machine = server_->machine()->machine();
      const auto domain = machine.domain(domid_of(client));
      state.exists[client] = domain.has_value();
      state.suspended[client] = domain && domain->shutdown && domain->reason == support::kSuspend;
      const auto port = domain && clients_[client] != nullptr
                            ? machine.port_status(domain->domid, domain->store_port)
                            : tl::unexpected(ESRCH);
      state.reachable[client] = port && port->kind == fakexen::kInterdomain;
    }
  }
  return state;
}

uint32_t Side::transaction_id(const Step& step) const {
  if (step.slot == kBogusTransaction) return kBogusId;
  if (step.slot == kNoTransaction || step.kind == Kind::kStart) return 0;
  return transaction_ids_[step.client][static_cast<size_t>(step.slot)];
}

void Side::settle(const std::vector<uint32_t>& destroyed) {
  support::FakeMachine& machine = *server_->machine();
  for (const uint32_t domid : destroyed) {
    if (!machine.wait_until_gone(domid))
      throw WireError("the ring of a destroyed domain is still mapped");
  }
  if (!machine.wait_until_virq_handled()) throw WireError("VIRQ_DOM_EXC was not handled");
}

void Side::run_machine_step(const Step& step) {
  support::FakeMachine& machine = *server_->machine();
  const auto domids = domids_in(step);
  for (const uint32_t domid : domids) {
    auto& guest = clients_[client_index(domid)];
    if (step.kind == Kind::kCreate) {
      fakexen::Uuid handle{};
      handle.fill(static_cast<uint8_t>(step.type));
      machine.create_domain(domid, handle);
      guest = std::make_unique<support::FakeGuest>(machine.machine(), domid);
    }
    const auto reason = static_cast<support::ShutdownReason>(step.type);
    if (step.kind == Kind::kShutdown) machine.shutdown(domid, reason);
    const bool resumes = step.kind == Kind::kResumeDomain || step.kind == Kind::kSoftReset;
    if (resumes && machine.machine().domain(domid)->shutdown) {
      resumed_without_request_[client_index(domid)] = true;
    }
    if (step.kind == Kind::kCreate) resumed_without_request_[client_index(domid)] = false;
    if (step.kind == Kind::kResumeDomain) machine.resume(domid);
    if (step.kind == Kind::kSoftReset) machine.soft_reset(domid);
    if (step.kind == Kind::kDestroy) guest.reset();
  }
  if (step.kind == Kind::kDestroy) {
    machine.destroy(domids);
    ++destroy_count_;
  }
  settle(step.kind == Kind::kDestroy ? domids : std::vector<uint32_t>{});
}

void Side::send(const Step& step) {
  if (is_machine_step(step.kind)) return run_machine_step(step);
  support::FrameClient& client = *clients_[step.client];
  switch (step.kind) {
    case Kind::kRequest:
      return client.send({step.type, kRequestId, transaction_id(step), step.payload});
    case Kind::kBurst: {
      std::string bytes;
      const support::Frame frame{step.type, kRequestId, transaction_id(step), step.payload};
      for (unsigned i = 0; i < kBurstLength; ++i) bytes += encode(frame);
      return client.send_bytes(bytes);
    }
    case Kind::kStart:
      return client.send({support::kTransactionStart, kRequestId, 0, zstrings({""})});
    case Kind::kEnd:
      return client.send(
          {support::kTransactionEnd, kRequestId, transaction_id(step), step.payload});
    case Kind::kListAll:
      return client.send({support::kDirectoryPart, kRequestId, transaction_id(step),
                          zstrings({step.payload, "0"})});
    case Kind::kReconnect:
      clients_[step.client].reset();
      clients_[step.client] = std::make_unique<support::WireClient>(server_->socket_path());
      // A reply on the new connection shows that the daemon has noticed the disconnection.
      return clients_[step.client]->send({support::kGetDomainPath, kRequestId, 0, zstrings({"0"})});
    default:
      return;
  }
}

void Side::receive(const Step& step, Observation& observation) {
  const auto domids = domids_in(step);
  observation.resumed_without_request =
      !domids.empty() && resumed_without_request_[client_index(domids.front())];
  if (is_machine_step(step.kind)) return;
  support::FrameClient& client = *clients_[step.client];
  observation.reply = client.reply();
  observation.events[step.client] = client.take_events();
  observation.events_before_reply = observation.events[step.client].size();
  if (observation.reply.req_id != kRequestId || observation.reply.tx_id != transaction_id(step)) {
    throw WireError("reply IDs do not match the request");
  }
  if (step.kind == Kind::kBurst) receive_burst(step, observation);
  observation.reply.req_id = observation.reply.tx_id = 0;
  record_transaction_id(step, observation);
  const bool is_directory_part =
      step.kind == Kind::kRequest && step.type == support::kDirectoryPart;
  if (observation.reply.is_error()) return;
  if (step.kind == Kind::kRequest && step.type == support::kIntroduce) reset_guest_ring(step);
  if (step.kind == Kind::kRequest && step.type == support::kRelease) ++destroy_count_;
  if (step.kind == Kind::kRequest && step.type == support::kResume &&
      observation.resumed_without_request) {
    // If the domain has shut down again, vxenstored has already reported it, but 4.17 needs another
    // VIRQ.
    resumed_without_request_[client_index(domids.front())] = false;
    server_->machine()->raise_domain_exception();
    settle({});
  }
  if (is_directory_part || step.kind == Kind::kListAll) normalise_generation(step, observation);
  if (step.kind == Kind::kListAll) receive_list(step, observation);
}

// Resets the guest's side of the ring after INTRODUCE.
void Side::reset_guest_ring(const Step& step) {
  for (const uint32_t domid : domids_in(step)) {
    auto* guest = dynamic_cast<support::FakeGuest*>(clients_[client_index(domid)].get());
    if (guest != nullptr) guest->reinitialise();
    return;  // Only the first argument is a domid.
  }
}

void Side::record_transaction_id(const Step& step, Observation& observation) {
  if (step.kind != Kind::kStart || observation.reply.is_error()) return;
  transaction_ids_[step.client][static_cast<size_t>(step.slot)] =
      static_cast<uint32_t>(std::strtoul(observation.reply.payload.c_str(), nullptr, 10));
  observation.reply.payload = "<id>";
}

void Side::normalise_generation(const Step& step, Observation& observation) {
  const size_t end = observation.reply.payload.find('\0');
  if (end == std::string::npos) throw WireError("DIRECTORY_PART without a generation");
  const std::string generation = observation.reply.payload.substr(0, end);
  observation.reply.payload.erase(0, end + 1);
  if (generation.find_first_not_of("0123456789") != std::string::npos || generation.empty()) {
    throw WireError("DIRECTORY_PART with invalid generation " + quote(generation));
  }
  // Generations inside a transaction are implementation-defined, so they are not compared.
  if (step.slot != kNoTransaction) return;
  const auto path = path_of(step);
  const GenerationSample sample{.generation = generation, .destroy_count = destroy_count_};
  const auto [previous, first] = last_generations_.try_emplace(path.value_or(""), sample);
  observation.generation = first                                       ? "first"
                           : previous->second.generation == generation ? "same"
                                                                       : "new";
  observation.domain_destroyed_since_last_read = previous->second.destroy_count != destroy_count_;
  previous->second = sample;
}

void Side::receive_burst(const Step& step, Observation& observation) {
  support::FrameClient& client = *clients_[step.client];
  for (unsigned i = 1; i < kBurstLength; ++i) {
    if (client.reply() != observation.reply)
      throw WireError("identical requests got different replies");
  }
  const auto new_events = client.take_events();
  observation.events[step.client].insert(observation.events[step.client].end(), new_events.begin(),
                                         new_events.end());
}

void Side::receive_list(const Step& step, Observation& observation) {
  support::FrameClient& client = *clients_[step.client];
  std::string names = observation.reply.payload;
  for (unsigned part = 0; part < kMaxParts && !is_final_part(observation.reply); ++part) {
    client.send({support::kDirectoryPart, kRequestId, transaction_id(step),
                 zstrings({step.payload, std::to_string(names.size())})});
    observation.reply = client.reply();
    const size_t end = observation.reply.payload.find('\0');
    if (observation.reply.is_error() || end == std::string::npos)
      throw WireError("incomplete listing");
    observation.reply.payload.erase(0, end + 1);
    names += observation.reply.payload;
  }
  observation.reply = {support::kDirectoryPart, 0, 0, names};
}

void Side::drain_send() {
  drain_requested_ = guest_state().reachable;
  for (unsigned i = 0; i < kClients; ++i) {
    if (drain_requested_[i]) clients_[i]->drain_send();
  }
}

void Side::drain_receive(Observation& observation) {
  observation.reachable = drain_requested_;
  for (unsigned i = 0; i < kClients; ++i) {
    if (!drain_requested_[i]) continue;
    auto new_events = clients_[i]->drain_receive();
    observation.events[i].insert(observation.events[i].end(), new_events.begin(), new_events.end());
  }
}

void Side::find_paths_without_parent(Observation& observation) {
  for (unsigned client = kSockets; client < kClients; ++client) {
    for (const Event& event : observation.events[client]) {
      const std::string path = absolute_path(event.path, domid_of(client)).value_or("");
      const size_t slash = path.rfind('/');
      if (!path.starts_with('/') || slash == 0) continue;
      if (clients_[0]->call(support::kRead, zstrings({path.substr(0, slash)})).error() ==
          "ENOENT") {
        observation.paths_without_parent.insert(path);
      }
    }
  }
}

void Side::execute_unobserved(const Step& step, uint32_t type, const std::string& payload) {
  clients_[step.client]->call(type, payload, transaction_id(step));
  drain_send();
  Observation dropped;
  drain_receive(dropped);
}

std::vector<Event> deduplicate(const std::vector<Event>& events) {
  std::vector<Event> result;
  for (const Event& event : events) {
    if (std::find(result.begin(), result.end(), event) == result.end()) result.push_back(event);
  }
  return result;
}

bool replies_agree(const Step& step, const Observation& a, const Observation& b) {
  if (a.failure != b.failure || a.generation != b.generation) return false;
  if (a.reachable != b.reachable) return false;
  if (a.reply == b.reply) return true;
  const bool is_directory_part =
      step.type == support::kDirectoryPart && step.kind == Kind::kRequest;
  if (!is_directory_part || a.reply.type != b.reply.type || a.reply.is_error()) return false;
  if (is_final_part(a.reply) && is_final_part(b.reply)) return false;
  const std::string& x = a.reply.payload;
  const std::string& y = b.reply.payload;
  return x.starts_with(y.substr(0, x.size())) && y.starts_with(x.substr(0, y.size()));
}

bool events_agree(const Step& step, const Observation& a, const Observation& b) {
  if (step.kind == Kind::kBurst) {
    // The number of coalesced events depends on timing, so ignore duplicates.
    return std::equal(
        a.events.begin(), a.events.end(), b.events.begin(),
        [](const auto& x, const auto& y) { return deduplicate(x) == deduplicate(y); });
  }
  return a.events == b.events && a.events_before_reply == b.events_before_reply;
}

std::string Difference::signature() const {
  const bool events_only = replies_agree(step, reference, subject);
  return name_of(step) + ": " + reply_status(reference) + " vs " + reply_status(subject) +
         (events_only ? ", events differ" : "");
}

std::string Difference::text() const {
  return describe(step) + "\n    reference: " + format_reply(reference) + format_events(reference) +
         format_reachable(reference) + "\n    subject:   " + format_reply(subject) +
         format_events(subject) + format_reachable(subject);
}

Lockstep::Lockstep(const StartServer& reference, const StartServer& subject)
    : reference_(reference), subject_(subject) {}

std::optional<Difference> Lockstep::run(const Step& step) {
  Difference difference{step, {}, {}};
  const auto attempt = [](Side& side, Observation& observation, auto&& action) {
    if (!observation.failure.empty()) return;
    try {
      action(side);
    } catch (const std::runtime_error& error) {
      observation.failure =
          std::string("broken: ") + error.what() + "; daemon output: " + side.output();
    }
  };
  const auto on_both_sides = [&](auto&& action) {
    attempt(reference_, difference.reference,
            [&](Side& side) { action(side, difference.reference); });
    attempt(subject_, difference.subject, [&](Side& side) { action(side, difference.subject); });
  };
  on_both_sides([&](Side& side, Observation&) { side.send(step); });
  on_both_sides([&](Side& side, Observation& observation) { side.receive(step, observation); });
  on_both_sides([&](Side& side, Observation&) { side.drain_send(); });
  on_both_sides([&](Side& side, Observation& observation) { side.drain_receive(observation); });
  if (step.kind == Kind::kDestroy && domids_in(step).size() > 1) {
    on_both_sides(
        [&](Side& side, Observation& observation) { side.find_paths_without_parent(observation); });
  }
  last_observation_ = difference.reference;
  // A failure of the reference counts as a difference even if the subject failed too.
  const bool agree = difference.reference.failure.empty() &&
                     replies_agree(step, difference.reference, difference.subject) &&
                     events_agree(step, difference.reference, difference.subject);
  if (agree) return std::nullopt;
  return difference;
}

}  // namespace vxs::differential
