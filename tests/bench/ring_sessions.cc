#include "tests/bench/ring_sessions.hh"

#include <utility>
#include <vector>

#include "tests/bench/bulk.hh"
#include "tests/bench/meter.hh"
#include "tests/bench/ring_guests.hh"
#include "tests/bench/ring_load.hh"
#include "tests/bench/simple_scripts.hh"

namespace vxs::bench {

namespace {

constexpr unsigned kNodesPerGuest = 3;
constexpr unsigned kVmsMeasured = 10;

std::string session_domain_path(unsigned domid) { return "/local/domain/" + std::to_string(domid); }

Measurement measure_rings(Server& server, const MeasureOptions& options,
                          std::vector<RingClient>& clients) {
  static_cast<void>(run_rings(clients, options.warm_up));
  Meter meter(server, options);
  meter.begin();
  meter.finish(run_rings(clients, options.duration));
  server.require_alive();
  return meter.result();
}

class RingLoopSession final : public Session {
 public:
  RingLoopSession(ScriptFactory script, unsigned guests)
      : script_(std::move(script)), guests_(guests) {}

  void prepare(Server& server) override {
    machine_ = std::make_unique<fakexen::Machine>(server.machine_directory());
    std::vector<BlockRequest> requests;
    for (unsigned i = 0; i < guests_; ++i) {
      const unsigned domid = i + 1;
      fakexen::Uuid handle{};
      handle[0] = static_cast<std::uint8_t>(domid);
      static_cast<void>(machine_->create_domain(domid, handle));
      clients_.push_back({RingConnection(*machine_, domid), script_(i)});
      const std::vector<std::string> owner{"n" + std::to_string(domid)};
      requests.push_back({MessageType::kMkdir, path_body(session_domain_path(domid))});
      requests.push_back({MessageType::kSetPerms, perms_body(session_domain_path(domid), owner)});
      for (unsigned node_index = 0; node_index < kNodesPerGuest; ++node_index) {
        requests.push_back(
            {MessageType::kWrite, write_body(client_path(i, node_index), "10000000")});
      }
      requests.push_back({MessageType::kIntroduce, clients_.back().connection.introduce_body()});
    }
    Connection connection(server.socket_path());
    std::size_t index = 0;
    run_pipelined(connection, [&](std::string& out) {
      if (index == requests.size()) return false;
      append_request(out, requests[index].type, 0, {requests[index].body});
      ++index;
      return true;
    });
  }

  Measurement measure(Server& server, const MeasureOptions& options) override {
    return measure_rings(server, options, clients_);
  }

 private:
  ScriptFactory script_;
  unsigned guests_;
  std::unique_ptr<fakexen::Machine> machine_;
  std::vector<RingClient> clients_;  // Declared after machine_, which their destructors use.
};

enum class VmOperation { kStart, kStop };

class RingVmSession final : public Session {
 public:
  RingVmSession(VmOperation measured_operation, unsigned existing_guests)
      : measured_operation_(measured_operation), existing_guests_(existing_guests) {}

  void prepare(Server& server) override {
    guests_ = std::make_unique<RingGuests>(server);
    LoadResult unused;
    for (unsigned domid = 1; domid <= existing_guests_; ++domid) guests_->start(domid, unused);
  }

  Measurement measure(Server& server, const MeasureOptions& options) override {
    Meter meter(server, options);
    if (measured_operation_ == VmOperation::kStart) {
      meter.begin();
      meter.finish(start_vms());
      static_cast<void>(stop_vms());
    } else {
      static_cast<void>(start_vms());
      meter.begin();
      meter.finish(stop_vms());
    }
    server.require_alive();
    return meter.result();
  }

 private:
  LoadResult start_vms() {
    return for_each_vm([this](unsigned domid, LoadResult& load) { guests_->start(domid, load); });
  }
  LoadResult stop_vms() {
    return for_each_vm([this](unsigned domid, LoadResult& load) { guests_->stop(domid, load); });
  }

  // Runs and times `operation` for kVmsMeasured domids, starting after those of the existing
  // guests.
  template <typename Operation>
  LoadResult for_each_vm(Operation operation) {
    LoadResult load;
    for (unsigned domid = existing_guests_ + 1; domid <= existing_guests_ + kVmsMeasured; ++domid) {
      const auto start_time = std::chrono::steady_clock::now();
      operation(domid, load);
      const std::chrono::nanoseconds elapsed = std::chrono::steady_clock::now() - start_time;
      load.latencies_ns.push_back(static_cast<std::uint64_t>(elapsed.count()));
      load.seconds += std::chrono::duration<double>(elapsed).count();
    }
    return load;
  }

  VmOperation measured_operation_;
  unsigned existing_guests_;
  std::unique_ptr<RingGuests> guests_;
};

class RingSingleGuestSession final : public Session {
 public:
  RingSingleGuestSession(ScriptFactory script, unsigned existing_guests)
      : script_(std::move(script)), existing_guests_(existing_guests) {}

  void prepare(Server& server) override {
    guests_ = std::make_unique<RingGuests>(server);
    LoadResult unused;
    for (unsigned domid = 1; domid <= existing_guests_; ++domid) guests_->start(domid, unused);
    // Map the middle guest's ring a second time. Its original connection is no longer used.
    const unsigned domid = existing_guests_ / 2;
    clients_.push_back({RingConnection(guests_->machine(), domid), script_(domid - 1)});
  }

  Measurement measure(Server& server, const MeasureOptions& options) override {
    return measure_rings(server, options, clients_);
  }

 private:
  ScriptFactory script_;
  unsigned existing_guests_;
  std::unique_ptr<RingGuests> guests_;
  std::vector<RingClient> clients_;  // Declared after guests_, whose machine their destructors use.
};

}  // namespace

std::unique_ptr<Session> make_ring_loop(const ScriptFactory& script, unsigned guests) {
  return std::make_unique<RingLoopSession>(script, guests);
}

std::unique_ptr<Session> make_ring_vm_start(unsigned existing_guests) {
  return std::make_unique<RingVmSession>(VmOperation::kStart, existing_guests);
}

std::unique_ptr<Session> make_ring_vm_stop(unsigned existing_guests) {
  return std::make_unique<RingVmSession>(VmOperation::kStop, existing_guests);
}

std::unique_ptr<Session> make_ring_single_guest(const ScriptFactory& script,
                                                unsigned existing_guests) {
  return std::make_unique<RingSingleGuestSession>(script, existing_guests);
}

}  // namespace vxs::bench
