#include "daemon/app/maintenance/history_support.hh"

#include <spdlog/spdlog.h>

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "daemon/host/host_info.hh"
#include "store/base/numbers.hh"
#include "store/base/version.hh"

namespace vxs::daemon {
namespace {

/// Returns a directory on the history's file system. The repository may be a separate mount point.
std::string history_location(const config::Config& config, Env& env) {
  return env.exists(config.history_dir()) ? config.history_dir() : config.guest_data_dir();
}

store::HistoryOptions history_options(const config::Config& config, Env& env) {
  store::HistoryOptions options;
  options.repository = config.history_dir();
  options.host = host_name();
  options.boot_id = boot_id();
  options.version = std::string(version());
  options.socket = config.socket_path;
  options.redact = config.redaction_rules();
  options.max_size = config.history_max_bytes(env.space(history_location(config, env)));
  options.max_age_seconds = config.history_max_age.count();
  options.guest_burst_bytes = config.guest_burst_bytes;
  options.guest_bytes_per_day = config.guest_bytes_per_day;
  options.exempt_domains = {config.control_domid, config.store_domid};
  return options;
}

HistoryThread::Hooks history_hooks(EventLoop& loop, Server& server, store::Journal& journal,
                                   std::optional<TreeVersion> imported) {
  HistoryThread::Hooks hooks;
  hooks.post = [&loop](auto task) { loop.post(std::move(task)); };
  const auto pinned = std::make_shared<std::optional<TreeVersion>>(std::move(imported));
  hooks.pin = [&server, pinned] {
    if (!*pinned) {
      const auto durable = server.log().durable_version();
      *pinned = {durable.tree, durable.record_seq, server.clock().wall_us(),
                 domain_instances(server.domains().state())};
    }
    const TreeVersion& version = **pinned;
    return HistorySnapshot{&version.tree, version.seq, version.time_us, version.domains};
  };
  hooks.unpin = [pinned] { pinned->reset(); };
  hooks.on_durable = [&server, &journal](Seq seq) {
    journal.history_done(seq);
    server.accounts().trim_history_backlog(seq);
  };
  hooks.log = [](bool is_error, const std::string& message) {
    is_error ? spdlog::error("{}", message) : spdlog::info("{}", message);
  };
  return hooks;
}

}  // namespace

std::vector<store::DomainSnapshot> domain_instances(const store::SystemState& state) {
  std::vector<store::DomainSnapshot> instances;
  for (const auto& [domid, domain] : state.domains) {
    if (!domain.introduced) continue;
    instances.push_back({.domid = domid,
                         .incarnation = domain.incarnation,
                         .handle = domain.handle,
                         .is_shut_down = domain.shutdown_seen});
  }
  return instances;
}

std::unique_ptr<HistoryThread> make_history_thread(const config::Config& config, Env& env,
                                                   EventLoop& loop, Server& server,
                                                   store::Journal& journal,
                                                   std::optional<TreeVersion> imported) {
  auto history =
      std::make_unique<HistoryThread>(env, history_options(config, env), journal,
                                      history_hooks(loop, server, journal, std::move(imported)),
                                      config.state_dir + "/history-crash-count");
  history->set_keep_free(config.keep_free);
  if (on_same_file_system(config.journal_dir, history_location(config, env))) {
    history->reserve_for_journal(config.journal_max_bytes);
  }
  return history;
}

ControlResult handle_history_command(HistoryThread* history, ControlArgs args) {
  if (args.empty()) return tl::unexpected(protocol::ErrorCode::kInval);
  if (history == nullptr) return "error history is disabled in this daemon";
  if (args.size() == 2 && args[0] == "status") {
    const auto command_id = parse_integer<std::uint64_t>(args[1]);
    if (!command_id) return tl::unexpected(protocol::ErrorCode::kInval);
    return history->commands().status(*command_id).substr(0, protocol::kMaxPayload - 1);
  }
  return std::to_string(history->commands().add({args.begin(), args.end()}));
}

void relieve_history_backlog(HistoryThread& history, Server& server,
                             const store::Journal& journal) {
  if (!history.is_progressing()) server.accounts().trim_history_backlog(journal.last_seq());
  // Guests may be waiting for journal space, which is freed only once the history has the records.
  if (server.accounts().journal_space_low()) history.publish_soon();
}

void release_checkpointed_records(HistoryThread* history, store::Journal& journal,
                                  std::uint64_t max_bytes, Seq seq) {
  if (history == nullptr || history->suspended()) return journal.history_done(seq);
  // A lagging history must never make writes fail, so records that it has not consumed in time are
  // discarded and become a single gap commit. The threshold for discarding is higher while the
  // history is making progress, because guests are then throttled to wait for it and only other
  // clients can fill the remaining space.
  const bool low_on_space =
      journal.bytes() > (history->is_progressing() ? max_bytes / 8 * 7 : max_bytes / 2);
  if (low_on_space && history->durable_seq() < seq) {
    spdlog::error(
        "history is lagging (at #{} of #{}) and the journal is close to journal-max-size: "
        "discarding records up to #{}; the history will show a gap commit",
        history->durable_seq(), journal.last_seq(), seq);
    journal.history_done(seq);
  }
}

}  // namespace vxs::daemon
