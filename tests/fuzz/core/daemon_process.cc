#include "tests/fuzz/core/daemon_process.hh"

#include "daemon/recovery/connections.hh"
#include "daemon/recovery/xen_setup.hh"
#include "daemon/server/initial_tree.hh"
#include "store/base/crash_point.hh"
#include "store/journal/checkpoint/checkpoint.hh"
#include "store/journal/format/segment_format.hh"
#include "store/journal/writer/open_journal.hh"
#include "tests/fuzz/core/invariant.hh"

namespace vxs::fuzz {
namespace {

constexpr const char* kJournalDirectory = "/journal";
constexpr const char* kBootId = "boot";

template <typename Value>
void require_success(const Result<Value>& result) {
  if (!result) require(false, kDurability, "{}", result.error().message);
}

Descriptor duplicate(const Descriptor& fd) { return Descriptor(::dup(fd.get())); }

class ProbedJournal final : public store::Journal {
 public:
  ProbedJournal(std::unique_ptr<Journal> real, const Machine& machine, Probe& probe)
      : real_(std::move(real)), machine_(machine), probe_(probe) {}

  Result<void> append(const store::Record& record) override {
    is_failing_ = !probe_.before_record(record);
    if (is_failing_) return io_error("simulated error", EIO);
    require_success(real_->append(record));
    probe_.after_record(record);
    return {};
  }
  bool failing() const noexcept override { return is_failing_; }
  bool probe() override { return std::exchange(is_failing_, false); }
  std::uint64_t bytes() const noexcept override { return machine_.journal_bytes; }

  Seq last_seq() const noexcept override { return real_->last_seq(); }
  Seq durable_seq() const noexcept override { return real_->durable_seq(); }
  bool append_is_durable() const noexcept override { return true; }
  bool wants_preparation() const noexcept override { return false; }
  void prepare() override {}
  std::uint64_t bytes_since_checkpoint() const noexcept override {
    return real_->bytes_since_checkpoint();
  }
  void checkpoint_done(Seq seq) override { real_->checkpoint_done(seq); }
  void history_done(Seq seq) override { real_->history_done(seq); }

 private:
  std::unique_ptr<Journal> real_;
  const Machine& machine_;
  Probe& probe_;
  bool is_failing_ = false;
};

}  // namespace

void DaemonProcess::open_sessions() {
  auto area = machine_.session_area
                  ? daemon::SessionArea::adopt(duplicate(machine_.session_area)).value()
                  : daemon::SessionArea::create({.slots = 32}).value();
  machine_.session_area = Descriptor(::dup(area->fd()));
  supervisor::InheritedState inherited;
  for (const auto& [number, socket] : machine_.sockets)
    inherited.descriptors.push_back(
        {.name = supervisor::client_name(number), .fd = duplicate(socket)});
  sessions_ = daemon::Sessions::from_area(std::move(area), std::move(inherited));
}

void DaemonProcess::open_journal() {
  store::ReplayHook hook;
  hook.from = sessions_->published_seq();
  if (hook.from != 0) {
    recovered_.events = std::make_unique<daemon::ReplayedEvents>(0);
    hook.on_record = [this](const store::ReplayedRecord& record) {
      recovered_.events->add(record);
      recovered_.ring_resets.add(record);
    };
  }
  store::Tree tree = daemon::initial_tree(stats_, perms_, 0);
  auto journal = store::open_journal(
      machine_.disk,
      {.directory = kJournalDirectory, .segment_bytes = 32 * 1024, .boot_id = kBootId}, perms_,
      tree, recovered_.report, hook);
  require_success(journal);
  const std::uint64_t tree_hash = tree.state_hash();
  const std::uint64_t system_hash = store::state_hash(recovered_.report.system);
  require(machine_.tree_hash.value_or(tree_hash) == tree_hash &&
              machine_.system_hash.value_or(system_hash) == system_hash,
          kDurability, "the recovered state differs from the last one");
  machine_.tree_hash = machine_.system_hash = std::nullopt;
  recovered_.journal = std::make_unique<ProbedJournal>(std::move(*journal), machine_, probe_);
  recovered_.head = std::make_unique<transactions::Head>(stats_, perms_, std::move(tree),
                                                         recovered_.journal->last_seq());
  recovered_.can_resume_connections = true;
}

void DaemonProcess::start(daemon::ServerOptions options) {
  open_sessions();
  open_journal();
  options.first_connection = recovered_.report.last_connection + 1;
  options.start_count = ++machine_.start_count;
  options.journal_budget_bytes = kJournalBudget;
  options.crashes = sessions_->area().crash_ledger();
  options.crashes->end_work();
  rings_.emplace(loop_, machine_.xen);
  server_.emplace(options, *recovered_.journal, machine_, *recovered_.head, domains_, probe_,
                  daemon::Xen{&machine_.xen, &*rings_});
  daemon::restore_saved_rings(recovered_, *sessions_);
  server_->start(
      [this] { return server_->record_start(kBootId, machine_.start_count, "fuzz").has_value(); });
  require_success(
      daemon::recover_domains(recovered_, *sessions_, *server_, machine_.xen, *rings_, [this] {
        if (!sockets_) return;
        server_->lifecycle().rescan();
        probe_.after_domain_scan();
      }));
  sockets_.emplace(loop_, *server_, listener_.get(), *sessions_);
  daemon::resume_connections(recovered_, *sessions_, *server_, *sockets_, &*rings_);
  probe_.after_domain_scan();
  flush();
}

// Like daemon::Housekeeper, but by the simulated clock. It omits the periodic tick and scan, which
// would hide a lost wake-up.
void DaemonProcess::run_timers() {
  const std::int64_t now = machine_.now_us;
  if (is_rebasing_) is_rebasing_ = server_->rebase_old_transactions();
  if (now - last_tick_us_ >= 250'000 && server_->needs_tick()) {
    last_tick_us_ = now;
    is_rebasing_ = server_->tick();
  }
  if (const auto due = server_->next_wake_us(); due && *due <= now) server_->wake();
  rings_->poll_due_rings();
}

bool DaemonProcess::iterate() {
  run_timers();
  loop_.run_once(true);
  sockets_->serve_backlog();
  rings_->serve_backlog();
  flush();
  server_->apply_throttling();
  return is_rebasing_ || sockets_->has_backlog() || rings_->has_backlog() ||
         server_->has_more_work();
}

void DaemonProcess::flush() {
  const Seq released = server_->end_iteration();
  sockets_->flush();
  rings_->flush();
  VXS_CRASH_POINT("events-queued");
  sessions_->set_published_seq(released);
}

ConnectionId DaemonProcess::accept(Descriptor socket) {
  const ConnectionId id = server_->next_connection_id();
  const std::uint64_t number = machine_.sockets.size() + 1;
  machine_.sockets[number] = duplicate(socket);
  sockets_->on_accepted(number, std::move(socket));
  return id;
}

void DaemonProcess::configure(config::Quota quota, std::uint32_t value) {
  if (server_->quotas().configure_quota(quota, value)) machine_.configured_quotas[quota] = value;
}

void DaemonProcess::write_checkpoint(const store::SystemState& state, std::string rings) {
  const store::CheckpointMeta meta{.seq = recovered_.journal->last_seq(),
                                   .boot_id = kBootId,
                                   .start_count = machine_.start_count,
                                   .last_connection = server_->next_connection_id() - 1,
                                   .clean_shutdown = !rings.empty(),
                                   .rings = std::move(rings)};
  require_success(store::write_checkpoint(machine_.disk, kJournalDirectory, meta,
                                          recovered_.head->tree(), state));
  recovered_.journal->checkpoint_done(meta.seq);
  recovered_.journal->history_done(meta.seq);
  server_->accounts().trim_history_backlog(meta.seq);
}

void DaemonProcess::damage_checkpoint(std::size_t position) {
  const std::string path =
      std::string(kJournalDirectory) + '/' + store::checkpoint_name(recovered_.journal->last_seq());
  machine_.disk.damage(path, position % machine_.disk.contents(path).size());
}

void DaemonProcess::set_ring_indices(ConnectionId id, std::uint32_t requests,
                                     std::uint32_t replies) {
  for (daemon::SessionSlot* slot : sessions_->open_slots()) {
    if (slot->connection() == id) slot->set_ring_indices(requests, replies);
  }
}

void DaemonProcess::stop(bool loses_journal) {
  sockets_->stop_reading();
  rings_->stop_reading();
  server_->lifecycle().refresh_handles();
  server_->refusals().flush();
  flush();
  rings_->record_indices();
  if (loses_journal) {
    write_checkpoint({}, {});
  } else {
    write_checkpoint(domains_.state(), sessions_->save(store::kMaxRingsBytes).bytes);
  }
  machine_.session_area = {};
  machine_.sockets.clear();
  machine_.xen.simulate_daemon_crash(false);
}

}  // namespace vxs::fuzz
