#include "tests/bench/host.hh"

#include <fmt/format.h>

#include <array>
#include <chrono>
#include <cstring>

#include "tests/bench/error.hh"
#include "tests/bench/recording.hh"
#include "tests/bench/script_shell.hh"

namespace vxs::bench {

// Executes one phase of the recording for one VM, without pauses.
class Host::Replay {
 public:
  Replay(Host& host, Vm& vm, ReplayStatistics* statistics = nullptr)
      : host_(host), vm_(vm), statistics_(statistics) {}

  void run(const std::vector<Step>& steps) {
    for (const Step& step : steps) run_step(step);
  }

  // Sends only the writes, from the toolstack.
  void write_nodes(const std::vector<Step>& steps) {
    std::vector<Frame> writes;
    for (const Step& step : steps) {
      const auto home = fmt::format("/local/domain/{}/", step.actor == "guest" ? vm_.domid : 0);
      for (const RecordedRequest& recorded : step.requests) {
        if (recorded.type != support::kWrite) continue;
        std::string& payload = writes.emplace_back(frame(recorded)).payload;
        if (!payload.starts_with('/')) payload.insert(0, home);
      }
    }
    host_.toolstack_.call_all(writes);
  }

 private:
  void run_step(const Step& step) {
    switch (step.kind) {
      case Step::Kind::kRequest:
        send_requests(step, 0);
        break;
      case Step::Kind::kCommit:
      case Step::Kind::kAbort:
        step.actor == "toolstack" ? commit_pipelined(step) : transact(step);
        break;
      case Step::Kind::kCommand:
        shells_.try_emplace(step.actor, socket_path_)
            .first->second.run(expand(step.command), step.requests.front().may_fail);
        break;
      case Step::Kind::kClose:
        vm_.sockets.erase(step.actor);
        break;
      case Step::Kind::kIntroduce:
        call(step.actor, host_.introduce_request(vm_.domid));
        break;
      case Step::Kind::kShutdown:
        wait_for_release(step.actor, host_.machine_.shutdown(vm_.domid, 0));
        break;
      case Step::Kind::kDestroy:
        vm_.ring = nullptr;
        host_.guests_.erase(vm_.domid);
        wait_for_release(step.actor, host_.machine_.destroy(std::array{vm_.domid}));
        break;
    }
  }

  void send_requests(const Step& step, std::uint32_t transaction) {
    for (const RecordedRequest& recorded : step.requests) {
      call(step.actor, frame(recorded), transaction, recorded.may_fail ? "ENOENT" : "");
    }
  }

  void transact(const Step& step) {
    constexpr unsigned kMaxAttempts = 10'000;
    const Frame end =
        request(support::kTransactionEnd, {step.kind == Step::Kind::kCommit ? "T" : "F"});
    for (unsigned attempt = 0; attempt < kMaxAttempts; ++attempt) {
      const Frame started = call(step.actor, request(support::kTransactionStart, {""}));
      const auto transaction = static_cast<std::uint32_t>(std::stoul(started.payload));
      send_requests(step, transaction);
      if (!call(step.actor, end, transaction, "EAGAIN").is_error()) return;
      if (statistics_ != nullptr) ++statistics_->retries;
    }
    throw BenchError(fmt::format("cannot commit for dom{}: too many conflicts", vm_.domid));
  }

  // Speeds up abridged starts, which are neither measured nor concurrent.
  void commit_pipelined(const Step& step) {
    std::vector<Frame> messages;
    for (const RecordedRequest& recorded : step.requests) messages.push_back(frame(recorded));
    host_.toolstack_.transact(messages, true);
  }

  Frame call(const std::string& actor, const Frame& message, std::uint32_t transaction = 0,
             std::string_view allowed_error = "") {
    std::unique_lock<std::mutex> lock;
    if (actor == "kernel") lock = std::unique_lock(host_.kernel_mutex_);
    if (actor == "console") lock = std::unique_lock(host_.console_mutex_);
    const auto start = std::chrono::steady_clock::now();
    Client& client = connection(actor);
    client.send(message, transaction);
    Frame reply = client.receive_reply();
    const std::chrono::duration<double, std::micro> latency =
        std::chrono::steady_clock::now() - start;
    if (statistics_ != nullptr) statistics_->latencies_us.push_back(latency.count());
    if (!reply.is_error() || reply.error() != allowed_error) check_reply(message, reply);
    return reply;
  }

  void wait_for_release(const std::string& actor, const fakexen::Result<void>& changed) {
    if (!changed) throw BenchError(fmt::format("cannot stop dom{}: no such domain", vm_.domid));
    Client& client = connection(actor);
    client.wait_for_event(client.events());
  }

  Client& connection(const std::string& actor) {
    if (actor == "kernel") return host_.kernel_;
    if (actor == "console") return host_.console_;
    if (actor == "toolstack") return host_.toolstack_;
    if (actor == "guest") return *vm_.ring;
    return vm_.sockets.try_emplace(actor, socket_path_).first->second;
  }

  [[nodiscard]] std::string expand(const std::string& text) const {
    return fmt::format(fmt::runtime(text), fmt::arg("domid", vm_.domid), fmt::arg("uuid", vm_.uuid),
                       fmt::arg("mac", vm_.mac));
  }

  [[nodiscard]] Frame frame(const RecordedRequest& recorded) const {
    return {recorded.type, 0, 0, expand(recorded.payload)};
  }

  Host& host_;
  Vm& vm_;
  ReplayStatistics* statistics_;
  std::string socket_path_ = host_.server_.socket_path();
  std::map<std::string, ScriptShell> shells_;  // By actor.
};

Host::Host(const ServerOptions& options)
    : server_(options),
      machine_(server_.machine_directory()),
      toolstack_(server_.socket_path()),
      kernel_(machine_, 0),
      console_(server_.socket_path()) {
  Vm dom0;
  Replay(*this, dom0).run(recording().boot);
}

Host::Vm& Host::create_domain() {
  constexpr std::uint32_t kLastDomid = fakexen::kFirstReservedDomid - 1;
  const std::lock_guard lock(domains_mutex_);
  do {
    last_domid_ = last_domid_ % kLastDomid + 1;
  } while (guests_.contains(last_domid_));
  fakexen::Uuid handle{};
  ++domains_created_;
  std::memcpy(handle.data(), &domains_created_, sizeof domains_created_);
  if (const auto created = machine_.create_domain(last_domid_, handle); !created) {
    throw BenchError(
        fmt::format("cannot create dom{}: {}", last_domid_, std::strerror(created.error())));
  }
  Vm& vm = vms_[last_domid_];
  vm.domid = last_domid_;
  vm.uuid = fmt::format("{:02x}{:02x}{:02x}{:02x}-0000-0000-0000-000000000000", handle[0],
                        handle[1], handle[2], handle[3]);
  vm.mac = fmt::format("00:16:3e:{:02x}:{:02x}:{:02x}", handle[2], handle[1], handle[0]);
  // Maps the page before INTRODUCE, so that it is not charged to the daemon.
  vm.ring = &guests_.try_emplace(vm.domid, machine_, vm.domid).first->second;
  return vm;
}

Frame Host::introduce_request(std::uint32_t domid) {
  return request(support::kIntroduce, {std::to_string(domid), std::to_string(fakexen::kStoreGfn),
                                       std::to_string(machine_.domain(domid).value().store_port)});
}

std::uint32_t Host::start_vm(ReplayStatistics* statistics) {
  Vm& vm = create_domain();
  Replay(*this, vm, statistics).run(recording().start);
  return vm.domid;
}

void Host::detach(std::uint32_t domid) {
  const std::lock_guard lock(domains_mutex_);
  vms_.erase(domid);
}

void Host::stop_vm(std::uint32_t domid) {
  Replay(*this, vms_.at(domid)).run(recording().stop);
  vms_.erase(domid);
}

void Host::populate(unsigned count) {
  while (guests_.size() < count) Replay(*this, create_domain()).run(recording().abridged_start);
}

void Host::populate_without_watches(unsigned count) {
  // Each ring slows the stock daemons down, so introduce the domains last.
  std::vector<std::uint32_t> domids;
  while (guests_.size() < count) {
    Vm& vm = create_domain();
    domids.push_back(vm.domid);
    Replay(*this, vm).write_nodes(recording().abridged_start);
    discard_events();
  }
  for (const std::uint32_t domid : domids) {
    toolstack_.call(introduce_request(domid));
    discard_events();
  }
}

std::uint32_t Host::add_bare_guest() {
  const std::uint32_t domid = create_domain().domid;
  toolstack_.call(introduce_request(domid));
  discard_events();
  return domid;
}

void Host::discard_events() {
  for (Client* client : {&kernel_, &console_}) client->call(read_request("name"));
}

}  // namespace vxs::bench
