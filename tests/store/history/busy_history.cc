#include "tests/store/history/busy_history.hh"

#include <algorithm>
#include <memory>
#include <random>
#include <stdexcept>
#include <utility>
#include <vector>

#include "store/history/history_writer.hh"
#include "tests/store/history/scenario.hh"

namespace vxs::history_test {
namespace {

constexpr const char* kBackEnds = "/local/domain/0/backend/vif/";
constexpr const char* kPool = "/tool/pool";

std::string home_of(int domid) { return "/local/domain/" + std::to_string(domid); }
std::string back_of(int domid) { return kBackEnds + std::to_string(domid); }

template <typename Result>
auto value_of(Result result) {
  if (!result) throw std::runtime_error(result.error().message);
  return *std::move(result);
}
void check(const store::HistoryResult<void>& done) {
  if (!done) throw std::runtime_error(done.error().message);
}

class Host {
 public:
  Host(const std::string& repository, const BusyHistory& wanted)
      : wanted_(wanted), scenario_(wanted.begin_us) {
    scenario_.keep_versions = false;
    scenario_.time_step_us = BusyHistory::kStepUs;
    store::HistoryOptions options;
    options.repository = repository;
    options.host = "testhost";
    options.boot_id = "boot-0";
    options.version = "0.1";
    options.sync = false;
    // For a million changes this equals the default size limit.
    options.size = static_cast<std::uint64_t>(wanted.changes) * 8000;
    options.fold_rate = 0;
    options.guest_at_once = 0;
    writer_ = value_of(store::open_history_writer(*env_, options));
  }

  Seq run() {
    begin();
    int newest = 2;
    for (int i = 0; i < wanted_.changes; ++i) {
      if (i % BusyHistory::kChangesOfVm == 0) {
        ++newest;
        start_vm(newest, "vm" + std::to_string(newest));
        if (newest > BusyHistory::kVms + 2) stop_vm(newest - BusyHistory::kVms);
        if (newest % 10 == 0) fail_transaction();
        add_all();
      }
      write_as_guest(newest);
    }
    add_all();
    check(writer_->publish());
    // Compact packs and index commits, as an idle daemon would.
    while (value_of(writer_->maintain())) {
    }
    return scenario_.last_seq();
  }

 private:
  void begin() {
    scenario_.write("/tool/seldom", "1");
    scenario_.write(std::string(kBackEnds) + "none", "");
    start_vm(1, "first");
    start_vm(2, "early");
    stop_vm(2);
    start_vm(kLeftVm, "left");
    scenario_.remove(home_of(kLeftVm));
    scenario_.state(store::DomainGone{kLeftVm});
    scenario_.write(back_of(1) + "/0/bridge", "xenbr7");
    scenario_.set_perms(home_of(1) + "/data", scenario_.perms({{0, protocol::Access::kRead, 0}}));
  }

  void start_vm(int domid, const std::string& name) {
    const auto id = static_cast<DomId>(domid);
    const std::string home = home_of(domid);
    const std::string front = home + "/device/vif/0";
    const std::string back = back_of(domid) + "/0";
    const store::PermRef perms = scenario_.perms({{0, protocol::Access::kNone, 0}});
    std::vector<OwnedChange> nodes;
    const std::vector<std::pair<std::string, std::string>> made{
        {home, ""},
        {home + "/name", name},
        {home + "/data", ""},
        {home + "/device", ""},
        {home + "/device/vif", ""},
        {front, ""},
        {front + "/backend", back},
        {front + "/backend-id", "0"},
        {front + "/state", "1"},
        {back_of(domid), ""},
        {back, ""},
        {back + "/frontend", front},
        {back + "/frontend-id", std::to_string(domid)},
        {back + "/bridge", "xenbr" + std::to_string(domid % 5)},
        {back + "/state", "1"}};
    for (const auto& [path, value] : made) {
      nodes.push_back({store::ChangeKind::kCreate, path, value, perms, false});
      if (path != front) continue;
      // Set permissions as xl does, so that they change as often as on a real host.
      const store::PermRef of_guest = scenario_.perms({{id, protocol::Access::kNone, 0}});
      nodes.push_back({store::ChangeKind::kSetPerms, front, "", of_guest, false});
    }
    scenario_.commit(nodes, store::CommitKind::kTransaction);
    scenario_.state(store::DomainIntroduced{
        .domid = id, .incarnation = ++incarnation_, .connection = incarnation_, .handle = {}});
    scenario_.write(back + "/state", "2");
    scenario_.write(back + "/hotplug-status", "connected");
    scenario_.write(front + "/state", "4", id);
    scenario_.write(back + "/state", "4");
  }

  void stop_vm(int domid) {
    scenario_.remove(home_of(domid));
    scenario_.remove(back_of(domid));
    scenario_.state(store::DomainGone{static_cast<DomId>(domid)});
  }

  /// Simulates a transaction that conflicts with a write by another toolstack.
  void fail_transaction() {
    const Seq base = scenario_.last_seq();
    scenario_.write(kPool, std::to_string(base));
    scenario_.conflict({{store::ChangeKind::kWrite, kPool, "host2", {}, false}}, 0, base, kPool,
                       base + 1);
  }

  void write_as_guest(int newest) {
    const int other = newest - static_cast<int>(random_() % BusyHistory::kVms) + 1;
    const int domid = random_() % 20 == 0 ? 1 : std::clamp(other, 3, newest);
    const std::string key = home_of(domid) + "/data/key" + std::to_string(random_() % 6);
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

  BusyHistory wanted_;
  std::unique_ptr<store::Env> env_ = store::make_posix_env();
  Scenario scenario_;
  std::unique_ptr<store::HistoryWriter> writer_;
  std::uint32_t incarnation_ = 0;
  std::mt19937 random_{5};
};

}  // namespace

Seq write_busy_history(const std::string& repository, const BusyHistory& wanted) {
  return Host(repository, wanted).run();
}

}  // namespace vxs::history_test
