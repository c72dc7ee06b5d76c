#include "daemon/app/daemon.hh"

#include <fmt/format.h>
#include <spdlog/spdlog.h>

#include <algorithm>
#include <charconv>
#include <chrono>
#include <csignal>
#include <cstring>
#include <ranges>
#include <utility>

#include "daemon/app/host.hh"
#include "daemon/app/initial_tree.hh"
#include "daemon/app/log_commands.hh"
#include "daemon/app/plural.hh"
#include "daemon/host/config/words.hh"
#include "daemon/host/version.hh"
#include "daemon/server/control_quota.hh"
#include "daemon/xen/xen_hypervisor.hh"
#include "store/crash_point.hh"

namespace vxs::daemon {
namespace {

/// Bytes of a segment that a replicator copies.
constexpr std::uint64_t kCopied = 1U << 20;

/// "dom5 dom7", or "none". Only the first ones, because an answer has its limit.
std::string named(const std::vector<DomId>& domids) {
  constexpr std::size_t kNamed = 20;
  std::string text;
  for (const DomId domid : domids | std::views::take(kNamed)) text += fmt::format("dom{} ", domid);
  if (domids.size() > kNamed) text += fmt::format("and {} more ", domids.size() - kNamed);
  return text.empty() ? "none" : text.substr(0, text.size() - 1);
}

std::vector<store::DomainLife> lives_of(const store::SystemState& state) {
  std::vector<store::DomainLife> lives;
  for (const auto& [domid, domain] : state.domains) {
    if (!domain.introduced) continue;
    lives.push_back({.domid = domid,
                     .incarnation = domain.incarnation,
                     .handle = domain.handle,
                     .is_shut_down = domain.shutdown_seen});
  }
  return lives;
}

/// The lines of CONTROL vxs-status about rings that are not served. A guest's frozen ring is not
/// included, because the guest caused that itself.
std::string ring_status(const RingServer& rings, const Lifecycle& lifecycle,
                        const Domains& domains) {
  std::string text = "host-ring: ok\n";
  for (const DomId domid : {domains.control_domid(), domains.store_domid()}) {
    const auto outage = rings.outage(domid);
    if (!outage) continue;
    text = fmt::format(
        "host-ring: {}\nhost-ring-domid: {}\nhost-ring-time-us: {}\nhost-ring-cause: {}\n",
        outage->frozen ? "disabled" : "unattached", domid, outage->since_us, outage->cause);
    break;
  }
  std::vector<DomId> guests;
  std::optional<RingServer::Outage> first;
  for (const DomId domid : lifecycle.unattached()) {
    if (domains.served_always(domid)) continue;
    guests.push_back(domid);
    if (!first) first = rings.outage(domid);
  }
  text += fmt::format("unserved-rings: {}\n", guests.size());
  if (first) {
    text += fmt::format(
        "unserved-rings-domains: {}\nunserved-rings-time-us: {}\nunserved-rings-cause: {}\n",
        named(guests), first->since_us, first->cause);
  }
  return text;
}

/// The lines of CONTROL vxs-status about the connection slots that rings can use. Socket clients
/// can occupy those slots too.
std::string ring_slot_status(const SessionArea& area) {
  const std::uint32_t below_limit =
      area.ring_limit() - std::min(area.ring_count(), area.ring_limit());
  return fmt::format("rings: {}\nring-limit: {}\nfree-ring-slots: {}\n", area.ring_count(),
                     area.ring_limit(),
                     std::min(below_limit, area.slot_count() - area.open_count()));
}

/// CONTROL vxs-history: gives the history thread an order, or says how far one is.
ControlResult order_history(HistoryThread* history, ControlArgs args) {
  if (args.empty()) return tl::unexpected(protocol::Error::kInval);
  if (history == nullptr) return "error history is disabled in this daemon";
  if (args.size() == 2 && args[0] == "status") {
    std::uint64_t number = 0;
    const char* const end = args[1].data() + args[1].size();
    const auto read = std::from_chars(args[1].data(), end, number);
    if (read.ec != std::errc{} || read.ptr != end) return tl::unexpected(protocol::Error::kInval);
    return history->orders().answer(number).substr(0, protocol::kMaxPayload - 1);
  }
  return std::to_string(history->orders().add({args.begin(), args.end()}));
}

}  // namespace

Daemon::Daemon(const config::Config& config, Listener& listener, JournalLoss::EndProcess end,
               supervisor::Client* supervisor)
    : config_(config),
      listener_(listener),
      supervisor_(supervisor),
      directories_(config, supervisor),
      trace_(config.log_dir),
      observer_(trace_, clock_),
      poison_(directories_.env(), config.state_dir + "/poison"),
      incidents_(config.socket_path),
      domains_(config.store_domid, config.quotas, config.control_domid),
      wake_(loop_, [this] { server_->wake(); }),
      journal_loss_(std::move(end), supervisor),
      update_(supervisor) {
  observer_.on_records_lost([this](const auto& cause) { end_after_loss(cause); });
}

process::StartResult<std::unique_ptr<Daemon>> Daemon::create(const config::Config& config,
                                                             const process::XenPresence& xen,
                                                             Listener& listener, StartTimes& times,
                                                             JournalLoss::EndProcess end,
                                                             supervisor::Client* supervisor,
                                                             supervisor::Inheritance inheritance) {
  std::unique_ptr<Daemon> daemon(new Daemon(config, listener, std::move(end), supervisor));
  auto done = daemon->update_.take_note(inheritance);
  if (!done) return tl::unexpected(done.error());
  if (config.durability == store::Durability::kQuorum) {
    auto grant = Grant::connect(config.run_dir);
    if (!grant) return tl::unexpected(grant.error());
    daemon->grant_ = std::move(*grant);
  }
  daemon->journal_loss_.take_former(inheritance);
  if (xen.present) done = daemon->open_xen(inheritance, xen.required);
  if (!done) return tl::unexpected(done.error());
  times.mark("xen");
  done = daemon->open_connections(inheritance);
  if (!done) return tl::unexpected(done.error());
  times.mark("sessions");
  done = daemon->recover();
  if (done && daemon->grant_) done = daemon->await_quorum();
  if (!done) return tl::unexpected(done.error());
  VXS_CRASH_POINT("start-state-recovered");
  times.mark("state");
  done = daemon->begin(times);
  if (!done) return tl::unexpected(done.error());
  return daemon;
}

// --- Xen ---------------------------------------------------------------------

process::StartResult<void> Daemon::open_xen(supervisor::Inheritance& inheritance, bool required) {
  XenHypervisor::Paths paths;
  // In a split store --event names the port of the control domain's ring.
  if (!is_split()) paths.port = config_.own_event;
  auto opened = XenHypervisor::open(std::move(paths), inheritance.take(kEventsName));
  if (!opened) {
    if (required) {
      return process::start_error(
          fmt::format("{}. Load the Xen kernel modules (modprobe -a xen-evtchn xen-gntdev), or use "
                      "--xen off to serve socket clients only",
                      opened.error()));
    }
    spdlog::warn("{}; serving socket clients only, not guests", opened.error());
    return {};
  }
  hypervisor_ = std::move(*opened);
  if (supervisor_ != nullptr && config_.keep_connections) {
    supervisor_->keep(kEventsName, hypervisor_->event_fd());
  } else if (supervisor_ != nullptr) {
    supervisor_->release(kEventsName);
  }
  rings_ = std::make_unique<RingServer>(loop_, *hypervisor_);
  return {};
}

process::StartResult<void> Daemon::recover_domains() {
  store::RecoveryReport& report = recovered_.report;
  if (!hypervisor_) {
    server_->recover(std::move(report.system), {}, {});
    return {};
  }
  if (!recovered_.is_known_to_clients) sessions_->forget_rings();
  rings_->start(
      *server_,
      {.sessions = *sessions_, .report = report, .beginnings = recovered_.ring_beginnings});
  const auto now = hypervisor_->domains();
  if (!now) {
    return process::start_error(
        fmt::format("cannot list the Xen domains: {}", std::strerror(now.error())), now.error());
  }
  server_->recover(std::move(report.system), *now,
                   [this] { return rings_->attach_own(config_.store_domid); });
  const auto watching = rings_->watch_domains([this] {
    // Skip the first call, which comes at once: resume_connections() scans when clients are back.
    if (sockets_) server_->lifecycle().scan_now();
  });
  if (!watching) {
    return process::start_error(
        fmt::format(
            "cannot bind VIRQ_DOM_EXC (domain state changes): {}; is another xenstored running?",
            std::strerror(watching.error())),
        watching.error());
  }
  spdlog::info("serving {} for {}", plural(rings_->ring_count(), "ring"),
               plural(now->size(), "domain"));
  return {};
}

// --- the beginning -----------------------------------------------------------

void Daemon::handle_signals() {
  const auto on = [this](int number, EventLoop::Callback callback) {
    signals_.push_back(loop_.signal(number, std::move(callback)));
    signals_.back().enable();
  };
  on(SIGTERM, [this] { stopping_ = true; });
  on(SIGINT, [this] { stopping_ = true; });
  on(SIGHUP, [this] { hang_up(); });
  // Operators send SIGUSR1 to oxenstored for a dump. By default it would end this process.
  for (const int number : {SIGUSR1, SIGUSR2}) {
    on(number,
       [] { spdlog::info("ignoring SIGUSR1/SIGUSR2; use `vxs export` to dump the store"); });
  }
}

void Daemon::hang_up() {
  const std::string traced = trace_.file();
  hooks_.reload_configuration();
  // If the configuration names another file, that one was opened just now.
  if (trace_.file() == traced && !trace_.reopen()) {
    spdlog::warn(
        "cannot reopen trace file {}; tracing is disabled. Use `xenstore-control logfile` to "
        "choose another file",
        traced);
  }
  observer_.trace_changed();
  look_at_files();
}

Reconfigured Daemon::configurable() {
  return {.config = config_,
          .server = *server_,
          .journal = journal(),
          .trace = trace_,
          .updater = *updater_,
          .history = history_.get()};
}

/// A disk that takes no trace is no reason to leave a host without its Xenstore.
void Daemon::open_trace() {
  if (!config_.trace_file.empty() && !trace_.set_file(config_.trace_file)) {
    spdlog::error(
        "cannot open trace file {}; tracing is disabled. Use `xenstore-control logfile` to choose "
        "another file",
        config_.trace_file);
  }
  for (const auto& change : config_.trace_control) (void)trace_.control(change);
  observer_.trace_changed();
}

process::StartResult<void> Daemon::recover() {
  store::JournalOptions options;
  if (const auto& former = journal_loss_.former()) {
    options.lost = former->lost;
    options.begin_failing = former->again && former->just_now(clock_.monotonic_us());
  }
  options.directory = config_.journal_dir;
  options.durability = config_.durability;
  options.budget_bytes = config_.journal_budget_bytes;
  // A segment counts whole from its beginning. So a small budget has small segments: otherwise the
  // first one would look like a full journal.
  options.segment_bytes = std::min(options.segment_bytes, config_.journal_budget_bytes / 16);
  // Small segments, because a replicator keeps whole ones in etcd for each host.
  if (config_.journal_is_copied) options.segment_bytes = std::min(options.segment_bytes, kCopied);
  options.boot_id = boot_id();
  options.keep_after_reboot = config_.keep_after_reboot(hypervisor_ != nullptr);
  Recovery recovery({.config = config_,
                     .env = directories_.env(),
                     .perms = perms_,
                     .stats = stats_,
                     .clock = clock_,
                     .sessions = *sessions_,
                     .update = update_,
                     .on_safe = [this] { loop_.post([] {}); }},  // wakes the loop for end_pass()
                    std::move(options));
  auto recovered = recovery.run();
  if (!recovered) return tl::unexpected(recovered.error());
  recovered_ = *std::move(recovered);
  return {};
}

process::StartResult<void> Daemon::begin(StartTimes& times) {
  // Before the pid is published, so that no signal ends the process in the middle of its start.
  handle_signals();
  ServerOptions options;
  options.first_connection = recovered_.report.last_connection + 1;
  options.run = start_number();
  options.lifecycle.keep_orphans = config_.keep_orphans;
  if (is_split()) options.lifecycle.control_port = config_.own_event;
  options.watch_event_us =
      std::chrono::duration_cast<std::chrono::microseconds>(config_.watch_event_timeout).count();
  options.journal_budget_bytes = config_.journal_budget_bytes;
  // If it fails again, the next start is a second later at least, and reads are served meanwhile.
  if (journal_loss_.former() && journal_loss_.former()->again) options.spare_journal_us = 1'000'000;
  server_ =
      std::make_unique<Server>(options, journal(), clock_, *recovered_.head, domains_, observer_,
                               Xen{.hypervisor = hypervisor_.get(), .rings = rings_.get()});
  server_->delivery().backpressure().restore_losses(incidents_.load());
  server_->delivery().set_long_directories(config_.long_directories);
  checkpoints_ = std::make_unique<Checkpoints>(
      Checkpoints::World{.config = config_,
                         .env = directories_.env(),
                         .loop = loop_,
                         .server = *server_,
                         .journal = journal(),
                         .written = [this](Seq seq) { checkpoint_written(seq); },
                         .history_needs =
                             [this](Seq seq) {
                               return history_ && history_->moves() &&
                                      history_->durable_seq() < seq;
                             }},
      store::CheckpointMeta{
          .boot_id = boot_id(), .starts = start_number(), .history = recovered_.history_mark},
      recovered_.report);
  open_trace();  // after the accounts are made, so that recovered usage is not traced
  restore_rings();
  const store::Tree& tree = recovered_.head->tree();
  const bool is_empty = tree.node_count() == 1 && tree.root().generation() == 0;
  server_->begin_with([this, is_empty] {
    return server_->record_start(boot_id(), start_number(), kVersion, recovered_.history_mark) &&
           (!is_empty || make_initial_tree(*server_));
  });
  if (journal().failing()) {
    spdlog::error("cannot write to the journal; serving the recovered state read-only{}",
                  journal().damaged() ? "" : " until the journal is writable again");
  }
  VXS_CRASH_POINT("start-recorded");
  times.mark("accounts");
  if (const auto found = recover_domains(); !found) return found;
  VXS_CRASH_POINT("start-domains-recovered");
  times.mark("domains");

  sockets_ =
      std::make_unique<SocketServer>(loop_, *server_, listener_.fd(), *sessions_, grant_.get());
  resume_connections();
  times.mark("clients");
  prepare_updates();
  update_.tell_outcome(*server_);
  add_control_commands();
  if (recovered_.writes_history) {
    start_history();
  } else {
    journal().history_done(~Seq{0});  // nobody reads old segments
  }
  return {};
}

void Daemon::start_history() {
  store::Env& env = directories_.env();
  store::HistoryOptions options;
  options.repository = config_.history_dir();
  options.host = host_name();
  options.boot_id = boot_id();
  options.version = std::string(kVersion);
  options.socket = config_.socket_path;
  options.redact = config_.redacted();
  // The repository may be a mount of its own.
  const bool is_there = env.exists(options.repository);
  options.size =
      config_.history_bytes(env.space(is_there ? options.repository : config_.state_dir));
  options.guest_at_once = config_.guest_burst_bytes;
  options.guest_a_day = config_.guest_bytes_per_day;
  options.without_fold_rate = {config_.control_domid, config_.store_domid};
  HistoryThread::Hooks hooks;
  hooks.post = [this](auto task) { loop_.post(std::move(task)); };
  const auto pinned = std::make_shared<std::optional<store::Tree>>();
  hooks.pin = [this, pinned] {
    const auto version = server_->log().safe_version();
    *pinned = version.tree;
    return HistorySnapshot{.tree = &**pinned,
                           .seq = version.record_seq,
                           .time_us = clock_.wall_us(),
                           .domains = lives_of(domains_.state())};
  };
  hooks.unpin = [pinned] { pinned->reset(); };
  hooks.durable = [this](Seq seq) {
    journal().history_done(seq);
    server_->accounts().history_reached(seq);
  };
  hooks.say = [](bool error, const std::string& sentence) {
    error ? spdlog::error("{}", sentence) : spdlog::info("{}", sentence);
  };
  history_ = std::make_unique<HistoryThread>(env, options, journal(), std::move(hooks),
                                             config_.state_dir + "/history-crash-count");
  history_->keep_free(config_.keep_free);
  const bool exists = env.exists(options.repository);
  if (on_one_file_system(config_.journal_dir, exists ? options.repository : config_.state_dir)) {
    history_->leave_to_journal(config_.journal_budget_bytes);
  }
}

void Daemon::add_control_commands() {
  Control& control = server_->control();
  control.add("vxs-history",
              {.parameters = "status <id>|pin <name> <commit>|unpin <name>|redact <pattern>",
               .run = [this](ControlArgs args) { return order_history(history_.get(), args); }});
  add_log_commands(
      control, trace_, [this] { observer_.trace_changed(); }, stats_);
  control.add_status([this](std::string& text) {
    text += fmt::format("version: {}\npid: {}\nboot-id: {}\nrestarts: {}\n", kVersion, process_id(),
                        boot_id(), start_number() - 1);
    text += fmt::format("state-dir: {}\njournal-dir: {}\njournal-limit-bytes: {}\ndurability: {}\n",
                        config_.state_dir, config_.journal_dir, config_.journal_budget_bytes,
                        config::durability_word(config_.durability));
    const bool supervised = supervisor_ != nullptr && supervisor_->connected();
    text += fmt::format("supervisor: {}\n", supervised                 ? "running"
                                            : config_.keep_connections ? "none"
                                                                       : "disabled");
    if (supervised) text += fmt::format("supervisor-pid: {}\n", supervisor_->supervisor_pid());
    text +=
        fmt::format("quota-exceeded-domains: {}\n", named(stopped_by_quota(server_->accounts())));
    if (rings_) {
      text += ring_status(*rings_, server_->lifecycle(), domains_);
      text += ring_slot_status(sessions_->area());
    }
    if (grant_) text += fmt::format("lease-remaining-ms: {}\n", grant_->left_us() / 1000);
    text += fmt::format("trace: {}\ntrace-lines-lost: {}\n",
                        trace_.is_open() ? trace_.file() : "off", trace_.lost_lines());
    const auto poison = poison_.kept();
    text += fmt::format("poison-requests: {}\n", poison.size());
    if (!poison.empty()) text += fmt::format("poison-request-file: {}\n", poison.back());
    if (!history_) {
      text += config_.history ? "history: unavailable\n" : "history: off\n";
      return;
    }
    history_->publish_soon();  // a client that asks for the status may be waiting for history
    const auto stats = history_->stats();
    text += fmt::format(
        "history: {}\nhistory-repository: {}\nhistory-seq: {}\nhistory-lag: {}\n"
        "history-commits: {}\nhistory-packs: {}\nhistory-over-quota-domains: {}\n",
        history_->off()       ? "crashed"
        : history_->resting() ? "suspended"
        : history_->failing() ? "failing"
                              : "ok",
        config_.history_dir(), history_->durable_seq(),
        journal().last_seq() - std::min(journal().last_seq(), history_->durable_seq()),
        stats.commits, stats.packs, named(stats.beyond_share));
    text += fmt::format("history-min-free-bytes: {}\n",
                        config_.keep_free.bytes(directories_.env().space(config_.history_dir())));
    if (stats.to_redact_bytes != 0) {
      text += fmt::format("history-redact-written-bytes: {}\nhistory-redact-total-bytes: {}\n",
                          stats.redacted_bytes, stats.to_redact_bytes);
    }
  });
}

}  // namespace vxs::daemon
