#include "tests/support/history/busy_history.hh"

#include <algorithm>
#include <memory>
#include <random>
#include <stdexcept>
#include <utility>
#include <vector>

#include "store/history/writer/history_writer.hh"
#include "tests/support/history/scenario.hh"

namespace vxs::history_test {
namespace {

constexpr const char* kBackendRoot = "/local/domain/0/backend/vif/";
constexpr const char* kPool = "/tool/pool";

std::string domain_path(int domid) { return "/local/domain/" + std::to_string(domid); }
std::string backend_path(int domid) { return kBackendRoot + std::to_string(domid); }

template <typename Result>
auto value_or_throw(Result result) {
  if (!result) throw std::runtime_error(result.error().message);
  return *std::move(result);
}
void check(const Result<void>& result) {
  if (!result) throw std::runtime_error(result.error().message);
}

class SimulatedHost {
 public:
  SimulatedHost(const std::string& repository, const BusyHistoryOptions& params)
      : params_(params), scenario_(params.start_us) {
    scenario_.keep_versions = false;
    scenario_.time_step_us = BusyHistoryOptions::kStepUs;
    store::HistoryOptions options;
    options.repository = repository;
    options.host = "testhost";
    options.boot_id = "boot-0";
    options.version = "0.1";
    options.sync = false;
    // For a million changes this equals the default size limit.
    options.max_size = static_cast<std::uint64_t>(params.changes) * 8000;
    options.squash_rate = 0;
    options.guest_burst_bytes = 0;
    if (params.epochs != 0) {
      options.clock = [this] {
        return (params_.start_us +
                static_cast<std::int64_t>(scenario_.last_seq()) * BusyHistoryOptions::kStepUs) /
               1'000'000;
      };
    }
    writer_ = value_or_throw(store::open_history_writer(*env_, options));
  }

  Seq run() {
    if (params_.epochs != 0) {
      scenario_.write("/tool/expired", "1");
      start_epoch();
      check(writer_->drop_epochs({1}));
    }
    add_initial_records();
    int newest_domid = 2;
    for (int i = 0; i < params_.changes; ++i) {
      if (i % BusyHistoryOptions::kChangesPerVm == 0) {
        ++newest_domid;
        start_vm(newest_domid, "vm" + std::to_string(newest_domid));
        if (newest_domid > BusyHistoryOptions::kConcurrentVms + 2)
          stop_vm(newest_domid - BusyHistoryOptions::kConcurrentVms);
        if (newest_domid % 10 == 0) fail_transaction();
        add_all();
      }
      write_as_guest(newest_domid);
      if (params_.epochs == 0) continue;
      if (i % 10 == 0) fail_transaction();
      if ((i + 1) % (params_.changes / params_.epochs + 1) == 0) start_epoch();
    }
    add_all();
    check(writer_->publish());
    // Compact packs and index commits, as an idle daemon would.
    while (value_or_throw(writer_->maintain())) {
    }
    return scenario_.last_seq();
  }

 private:
  void start_epoch() {
    add_all();
    check(writer_->add_redaction_rules({}));
  }

  void add_initial_records() {
    scenario_.write("/tool/seldom", "1");
    scenario_.write(std::string(kBackendRoot) + "none", "");
    start_vm(1, "first");
    start_vm(2, "early");
    stop_vm(2);
    start_vm(kOrphanedBackendDomid, "orphan");
    scenario_.remove(domain_path(kOrphanedBackendDomid));
    scenario_.state(store::DomainRemoved{kOrphanedBackendDomid});
    scenario_.write(backend_path(1) + "/0/bridge", "xenbr7");
    scenario_.set_perms(domain_path(1) + "/data",
                        scenario_.perms({{0, protocol::Access::kRead, 0}}));
  }

  void start_vm(int domid, const std::string& name) {
    const auto id = static_cast<DomId>(domid);
    const std::string domain_dir = domain_path(domid);
    const std::string frontend = domain_dir + "/device/vif/0";
    const std::string backend = backend_path(domid) + "/0";
    const store::PermRef perms = scenario_.perms({{0, protocol::Access::kNone, 0}});
    std::vector<OwnedChange> nodes;
    const std::vector<std::pair<std::string, std::string>> initial_nodes{
        {domain_dir, ""},
        {domain_dir + "/name", name},
        {domain_dir + "/data", ""},
        {domain_dir + "/device", ""},
        {domain_dir + "/device/vif", ""},
        {frontend, ""},
        {frontend + "/backend", backend},
        {frontend + "/backend-id", "0"},
        {frontend + "/state", "1"},
        {backend_path(domid), ""},
        {backend, ""},
        {backend + "/frontend", frontend},
        {backend + "/frontend-id", std::to_string(domid)},
        {backend + "/bridge", "xenbr" + std::to_string(domid % 5)},
        {backend + "/state", "1"}};
    for (const auto& [path, value] : initial_nodes) {
      nodes.push_back({store::ChangeKind::kCreate, path, value, perms, false});
      if (path != frontend) continue;
      // Set permissions as xl does, so that they change as often as on a real host.
      const store::PermRef guest_perms = scenario_.perms({{id, protocol::Access::kNone, 0}});
      nodes.push_back({store::ChangeKind::kSetPerms, frontend, "", guest_perms, false});
    }
    scenario_.commit(nodes, store::CommitKind::kTransaction);
    scenario_.state(store::DomainIntroduced{
        .domid = id, .incarnation = ++incarnation_, .connection = incarnation_, .handle = {}});
    scenario_.write(backend + "/state", "2");
    scenario_.write(backend + "/hotplug-status", "connected");
    scenario_.write(frontend + "/state", "4", id);
    scenario_.write(backend + "/state", "4");
  }

  void stop_vm(int domid) {
    scenario_.remove(domain_path(domid));
    scenario_.remove(backend_path(domid));
    scenario_.state(store::DomainRemoved{static_cast<DomId>(domid)});
  }

  /// Simulates a transaction that conflicts with a write by another toolstack.
  void fail_transaction() {
    const Seq base = scenario_.last_seq();
    scenario_.write(kPool, std::to_string(base));
    scenario_.conflict({{store::ChangeKind::kWrite, kPool, "host2", {}, false}}, 0, base, kPool,
                       base + 1);
  }

  void write_as_guest(int newest_domid) {
    const int candidate =
        newest_domid - static_cast<int>(random_() % BusyHistoryOptions::kConcurrentVms) + 1;
    const int domid = random_() % 20 == 0 ? 1 : std::clamp(candidate, 3, newest_domid);
    const std::string key = domain_path(domid) + "/data/key" + std::to_string(random_() % 6);
    scenario_.write(key, std::to_string(random_() % 1000), static_cast<DomId>(domid));
  }

  void add_all() {
    for (const OwnedRecord& record : scenario_.records()) {
      std::vector<store::Change> changes;
      check(writer_->add(record.view(changes)));
      if (writer_->pack_is_full()) check(writer_->publish());
    }
    scenario_.records().clear();
  }

  BusyHistoryOptions params_;
  std::unique_ptr<Env> env_ = make_posix_env();
  Scenario scenario_;
  std::unique_ptr<store::HistoryWriter> writer_;
  std::uint32_t incarnation_ = 0;
  std::mt19937 random_{5};
};

}  // namespace

Seq write_busy_history(const std::string& repository, const BusyHistoryOptions& params) {
  return SimulatedHost(repository, params).run();
}

}  // namespace vxs::history_test
