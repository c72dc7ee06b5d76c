// `vxs pool transfer` and `vxs pool recover`: request a new leader for an HA store, and wait for
// the result. The members do the work, so interrupting a command cannot leave it half done.
#include <fmt/format.h>

#include <algorithm>
#include <cstdio>
#include <utility>

#include "protocol/escape.hh"
#include "replication/app/commands.hh"
#include "replication/ha/ha_keys.hh"
#include "replication/ha/history_reports.hh"
#include "replication/ha/recovery.hh"
#include "replication/locks/confirmation.hh"
#include "store/base/table.hh"

namespace vxs::replication {
namespace {

struct TransferOptions {
  std::string store;
  std::string host;  ///< empty for any member
  std::chrono::milliseconds timeout{60'000};
};

struct RecoverOptions {
  std::string store;
  bool accept_loss = false;
  bool from_etcd = false;
  std::string host;  ///< the member whose journal to keep; empty for the journal in etcd
  std::chrono::milliseconds timeout{60'000};
};

/// Reads and writes the keys of one HA store, within the time limit of a command.
class StoreSession {
 public:
  StoreSession(Context& context, std::string store, Time timeout)
      : context_(context), store_(std::move(store)), deadline_(now() + timeout) {}

  /// The result always has a leader key.
  Result<StoreState> state() {
    const Page page = VXS_TRY(context_.etcd.read(state_request(store_)));
    StoreState state = VXS_TRY(parse_state_reply(store_, page));
    if (state.key && !is_agent(state.key->state)) return state;
    return not_found(fmt::format("HA store '{}' not found in etcd", store_),
                     "run 'vxs pool' to list the stores");
  }

  Result<std::vector<MemberReport>> reports() {
    return context_.etcd.read(reports_request(store_)).map(parse_reports);
  }

  Result<HistoryReports> copies() {
    return context_.etcd.read(history_reports_request(store_)).map(parse_history_reports);
  }

  /// Pauses between two polls. Fails on a signal, or when the time limit has passed.
  Result<void> pause(const std::string& awaited) {
    wait_readable({context_.signals.fd()}, now() + std::chrono::milliseconds(50));
    if (context_.signals.consume()) return rejected("interrupted while waiting for " + awaited);
    if (now() >= deadline_) return rejected("timed out waiting for " + awaited);
    return {};
  }

  /// Waits until a leader other than `previous` is serving, and returns its key.
  Result<LeaderKey> wait_for_new_leader(const LeaderKey& previous) {
    for (;;) {
      if (const auto current = state();
          current && current->key->term != previous.term && has_started_daemon(*current)) {
        return *current->key;
      }
      VXS_TRY(
          pause(fmt::format("a new leader of store '{}'; run 'vxs pool' to see its state, and "
                            "check the members' logs",
                            store_)));
    }
  }

 private:
  /// Every daemon writes a record when it has started.
  static bool has_started_daemon(const StoreState& state) {
    const std::vector<Lineage::Term>& terms = state.lineage.terms;
    const Seq inherited = terms.size() < 2 ? 0 : terms[terms.size() - 2].seq;
    return state.key->state == LeaderKey::State::kServing && state.key->seq > inherited;
  }

  Context& context_;
  const std::string store_;
  const Time deadline_;
};

/// Returns a standby that is able to lead. A standby counts as running only if it rewrites its
/// report while this function watches. `wanted` is empty for any standby.
Result<std::string> find_successor(StoreSession& session, const LeaderKey& leader,
                                   const std::string& wanted) {
  const auto initial = VXS_TRY(session.reports());
  std::int64_t revision = 0;
  for (const MemberReport& report : initial) revision = std::max(revision, report.revision);
  std::string cause = wanted.empty() ? "no other member is running"
                                     : fmt::format("{} is not a running member", wanted);
  const HistoryReports copies = VXS_TRY(session.copies());
  std::string second_choice;
  const Time deadline = now() + 3 * std::chrono::milliseconds(leader.ttl_ms);
  while (now() < deadline) {
    VXS_TRY(session.pause("a standby to report"));
    const auto reports = VXS_TRY(session.reports());
    for (const MemberReport& report : reports) {
      if (report.revision <= revision || report.host == leader.host) continue;
      if (!wanted.empty() && report.host != wanted) continue;
      if (report.obstacle.empty()) {
        if (!wanted.empty() || !has_better_standby(copies, report.host, leader.host))
          return report.host;
        second_choice = report.host;
        continue;
      }
      cause = fmt::format("{} cannot serve: {}", report.host, protocol::escaped(report.obstacle));
    }
  }
  if (!second_choice.empty()) return second_choice;
  return rejected(
      fmt::format("cannot transfer the leadership: {}; {} remains the leader", cause, leader.host));
}

Result<void> transfer_leadership(Context& context, const TransferOptions& options) {
  StoreSession session(context, options.store, options.timeout);
  const StoreState state = VXS_TRY(session.state());
  const LeaderKey& leader = *state.key;
  if (leader.state != LeaderKey::State::kServing) {
    return rejected(fmt::format("cannot transfer the leadership: store '{}' is {}, not serving",
                                options.store, state_name(leader.state)));
  }
  if (leader.host == options.host) {
    fmt::print("{} is already the leader of store '{}'\n", leader.host, options.store);
    return {};
  }
  const std::string successor = VXS_TRY(find_successor(session, leader, options.host));
  const CommitResult sent =
      context.etcd.commit(handover_transaction(options.store, leader, successor));
  const Result<LeaderKey> next = sent.error.empty() ? session.wait_for_new_leader(leader)
                                                    : Result<LeaderKey>(io_error(sent.error));
  if (!next) {
    (void)context.etcd.commit(handover_transaction(options.store, leader, {}));
    return tl::unexpected(next.error());
  }
  if (next->host == leader.host || (!options.host.empty() && next->host != options.host)) {
    return rejected(
        fmt::format("{0} did not take over store '{1}', and {2} is serving it: check "
                    "the log on {0}",
                    successor, options.store, next->host));
  }
  fmt::print("transferred store '{}' from {} to {} (term {})\n", options.store, leader.host,
             next->host, next->term);
  return {};
}

void print_recovery_table(const StoreState& state, const std::vector<MemberReport>& reports) {
  const auto position = [](const Lineage& lineage) {
    if (lineage.terms.empty()) return std::string("-");
    return fmt::format("#{} of term {}", lineage.seq(), lineage.term());
  };
  const Table table("{SOURCE:<20} {NEWEST SEEN:<24} {JOURNAL}\n");
  fmt::print("{}{}", table.heading(), table.line("(etcd)", "-", position(state.lineage)));
  for (const MemberReport& report : reports) {
    const Lineage journal = report.journal.value_or(Lineage());
    fmt::print("{}", table.line(report.host, position(report.witnessed), position(journal)));
  }
}

Result<void> recover_store(Context& context, const RecoverOptions& options) {
  const LockView view = VXS_TRY(read_lock_view(context.etcd, context.options.name));
  if (context.options.locks.is_synced) {
    const Machine machine = VXS_TRY(context.options.machine());
    VXS_TRY(check_confirmed(context.etcd, machine, view.observation.cluster.id));
  }
  if (const auto complete = check_restore_is_complete(view); !complete) {
    return rejected(
        fmt::format("store '{}' is suspended while {}", options.store, complete.error().text()));
  }
  StoreSession session(context, options.store, options.timeout);
  const StoreState state = VXS_TRY(session.state());
  LeaderKey key = *state.key;
  if (key.state != LeaderKey::State::kRecovering) {
    const std::string text = fmt::format("store '{}' is {}: no member has reported a loss of data",
                                         options.store, state_name(key.state));
    if (options.accept_loss) return rejected(text);
    fmt::print("{}\n", text);
    return {};
  }
  auto reports = VXS_TRY(session.reports());
  std::erase_if(reports, [&key](const MemberReport& report) { return !report.acknowledges(key); });
  if (!options.accept_loss) {
    print_recovery_table(state, reports);
    (void)std::fflush(stdout);
    return rejected(fmt::format("store '{}' is suspended; {}", options.store,
                                plan_recovery(options.store, state, reports).advice));
  }
  const auto source = std::ranges::find(reports, options.host, &MemberReport::host);
  if (!options.host.empty() && (source == reports.end() || !source->journal)) {
    return rejected(
        fmt::format("cannot recover from {}: it has not reported a journal", options.host));
  }
  ++key.heartbeat;
  key.accepts_loss = true;
  key.successor = options.host;
  const std::string key_name = leader_key_name(options.store);
  const CommitResult sent =
      context.etcd.commit({.guards = {{key_name, state.revision, state.value}},
                           .puts = {{key_name, format_leader_key(key)}}});
  if (!sent.error.empty()) return io_error(sent.error);
  if (sent.outcome != CommitResult::Outcome::kCommitted) {
    return rejected("the state of the store has just changed: run 'vxs pool recover' again");
  }
  const LeaderKey next = VXS_TRY(session.wait_for_new_leader(key));
  fmt::print("recovered store '{}': {} is serving it (term {})\n", options.store, next.host,
             next.term);
  return {};
}

int to_exit_status(const Context& context, const Result<void>& result) {
  if (result) return kExitOk;
  return context.report_error(
      result.error().kind == Error::Kind::kIo ? kExitUnavailable : kExitRefused,
      result.error().text());
}

void add_leadership_options(Command& command, std::chrono::milliseconds& timeout) {
  command.add_setting("--store", "ha-store.name", "Select the store (default: name in [ha-store])")
      .takes("NAME");
  command
      .add("--timeout",
           cli11::duration_parser(timeout, {std::chrono::milliseconds(100), std::chrono::hours(1)}),
           "Wait this long for the new leader (default: 60s)")
      .takes("DURATION");
  command.handles_signals = true;
}

int run(Context& context, const TransferOptions& options) {
  return to_exit_status(context, transfer_leadership(context, options));
}

int run(Context& context, const RecoverOptions& options) {
  return to_exit_status(context, recover_store(context, options));
}

}  // namespace

Command pool_transfer_command() {
  Command command = Command::of_pool("transfer");
  command.notes = "Waits until the new leader is serving. The old leader remains a member.\n";
  command.examples = {"vxs pool transfer         Move the leadership to any other member",
                      "vxs pool transfer host-b  Move it to host-b"};
  TransferOptions& options = command.runs<TransferOptions>(run);
  command.add("HOST", name_parser(options.host), "Make this member the leader");
  add_leadership_options(command, options.timeout);
  command.prepare = [&options](Options& common) -> Result<void> {
    options.store = common.pool.ha_store.store;
    return {};
  };
  return command;
}

Command pool_recover_command() {
  Command command = Command::of_pool("recover");
  command.notes =
      "Without --accept-loss, prints the newest state of each member and changes\nnothing.\n";
  command.examples = {"vxs pool recover", "vxs pool recover --accept-loss --from host-a"};
  RecoverOptions& options = command.runs<RecoverOptions>(run);
  command.add("--accept-loss", &options.accept_loss,
              "Resume although acknowledged writes may be lost");
  command.add("--from", name_parser(options.host), "Keep the journal of this member").takes("HOST");
  command.add("--from-etcd", &options.from_etcd, "Keep the journal in etcd");
  add_leadership_options(command, options.timeout);
  command.prepare = [&options](Options& common) -> Result<void> {
    options.store = common.pool.ha_store.store;
    const int sources = (options.from_etcd ? 1 : 0) + (options.host.empty() ? 0 : 1);
    if (sources == (options.accept_loss ? 1 : 0)) return {};
    return invalid("--accept-loss must be combined with either --from HOST or --from-etcd");
  };
  return command;
}

}  // namespace vxs::replication
