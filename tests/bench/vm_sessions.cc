#include "tests/bench/vm_sessions.hh"

#include <functional>
#include <utility>
#include <vector>

#include "tests/bench/bulk.hh"
#include "tests/bench/generator.hh"
#include "tests/bench/meter.hh"
#include "tests/bench/vm_lifecycle.hh"

namespace vxs::bench {

namespace {

using BlockFactory = std::function<std::vector<Block>(unsigned domid)>;

constexpr unsigned kFirstDomid = 1;
constexpr unsigned kStartsMeasured = 10;
constexpr unsigned kRounds = 3;
// Effectively unlimited. These scripts stop when they run out of VMs.
constexpr std::chrono::hours kUntilDone{1};

// Executes the blocks for domids [begin, end), one domid per operation.
class VmScript final : public BlockScript {
 public:
  VmScript(BlockFactory blocks, unsigned begin, unsigned end)
      : make_blocks_(std::move(blocks)), next_(begin), end_(end) {}

 protected:
  std::vector<Block> next_blocks() override {
    if (next_ == end_) return {};
    return make_blocks_(next_++);
  }

 private:
  BlockFactory make_blocks_;
  unsigned next_;
  unsigned end_;
};

// Sends the requests for domids [begin, end) pipelined and without transactions. Only for setup and
// clean-up, which are not measured.
void run_unmeasured(Server& server, const BlockFactory& make_blocks, unsigned begin, unsigned end) {
  Connection connection(server.socket_path());
  std::vector<BlockRequest> pending;
  std::size_t index = 0;
  unsigned domid = begin;
  run_pipelined(connection, [&](std::string& out) {
    while (index == pending.size()) {
      if (domid == end) return false;
      pending.clear();
      index = 0;
      for (const Block& block : make_blocks(domid)) {
        pending.insert(pending.end(), block.requests.begin(), block.requests.end());
      }
      ++domid;
    }
    append_request(out, pending[index].type, 0, {pending[index].body});
    ++index;
    return true;
  });
}

LoadResult run_vm_scripts(Server& server, const BlockFactory& make_blocks, unsigned begin,
                          unsigned end, unsigned per_connection, const MeasureOptions& options) {
  std::vector<std::unique_ptr<Script>> scripts;
  for (unsigned domid = begin; domid < end; domid += per_connection) {
    scripts.push_back(std::make_unique<VmScript>(make_blocks, domid, domid + per_connection));
  }
  Generator generator(server.socket_path(), std::move(scripts));
  return generator.run(kUntilDone, options.timeout - kUntilDone);
}

class VmStartSession final : public Session {
 public:
  explicit VmStartSession(unsigned existing_vms) : first_new_domid_(kFirstDomid + existing_vms) {}

  void prepare(Server& server) override {
    run_unmeasured(server, vm_start_blocks, kFirstDomid, first_new_domid_);
  }

  Measurement measure(Server& server, const MeasureOptions& options) override {
    const unsigned end = first_new_domid_ + kStartsMeasured;
    Meter meter(server, options);
    for (unsigned round = 0; round < kRounds; ++round) {
      meter.begin();
      meter.finish(
          run_vm_scripts(server, vm_start_blocks, first_new_domid_, end, kStartsMeasured, options));
      run_unmeasured(server, vm_stop_blocks, first_new_domid_, end);
    }
    server.require_alive();
    return meter.result();
  }

 private:
  unsigned first_new_domid_;
};

class ParallelStartSession final : public Session {
 public:
  explicit ParallelStartSession(unsigned vms) : vms_(vms) {}

  void prepare(Server&) override {}

  Measurement measure(Server& server, const MeasureOptions& options) override {
    const unsigned end = kFirstDomid + vms_;
    Meter meter(server, options);
    meter.begin();
    LoadResult total = run_vm_scripts(server, vm_start_blocks, kFirstDomid, end, 1, options);
    const LoadResult stops = run_vm_scripts(server, vm_stop_blocks, kFirstDomid, end, 1, options);
    total.requests += stops.requests;
    total.retries += stops.retries;
    total.seconds += stops.seconds;
    meter.finish(total);
    server.require_alive();
    return meter.result();
  }

 private:
  unsigned vms_;
};

}  // namespace

std::unique_ptr<Session> make_vm_start(unsigned existing_vms) {
  return std::make_unique<VmStartSession>(existing_vms);
}

std::unique_ptr<Session> make_parallel_start(unsigned vms) {
  return std::make_unique<ParallelStartSession>(vms);
}

}  // namespace vxs::bench
