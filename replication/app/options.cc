#include "replication/app/options.hh"

#include <fmt/format.h>

#include <algorithm>
#include <limits>

#include "daemon/client/pool_queries.hh"
#include "daemon/config/file.hh"
#include "daemon/config/options.hh"
#include "daemon/config/salvage.hh"
#include "daemon/process/host_info.hh"
#include "replication/pool/members.hh"
#include "store/base/cli11/cli11.hh"
#include "store/base/duration.hh"
#include "store/base/error_text.hh"
#include "store/base/numbers.hh"
#include "store/base/text.hh"
#include "store/base/version.hh"
#include "store/xen/uuid.hh"

namespace vxs::replication {
namespace {

using namespace std::chrono_literals;

std::string check_name(const std::string& name) {
  if (is_valid_name(name)) return {};
  return "invalid name '" + name +
         "': expected 1 to 64 letters, digits, '-', '_' or '.', not starting with '-' or '.'";
}

/// Returns a validator that accepts decimal integers from `min` to `max`.
auto check_range(std::uint64_t min, std::uint64_t max) {
  return [min, max](const std::string& text) {
    const auto value = parse_integer<std::uint64_t>(text);
    if (value && *value >= min && *value <= max) return std::string();
    return fmt::format("invalid value '{}': expected an integer from {} to {}", text, min, max);
  };
}

/// The variables that CLI11 parses into. Only the options of the selected subcommand are returned.
struct ParsedArgs {
  Options options;
  AgentOptions agent;
  ServeOptions serve;
  LockOptions lock;
  RecordsOptions records;
  std::string lock_dir;
  ReleaseOptions release;
  ConfirmOptions confirm;
  VmsOptions vms;
  CopiesOptions copies;
  BootstrapOptions bootstrap;
  TransferOptions transfer;
  RecoverOptions recover;
  bool from_etcd = false;
  bool json = false;
};

void add_duration(CLI::App& command, const std::string& name, std::chrono::milliseconds& duration,
                  DurationRange range, const std::string& description) {
  const auto parse = [name, range, &duration](const std::string& text) {
    const auto value = range.parse(text);
    if (!value) {
      throw CLI::ValidationError(
          name, fmt::format("invalid value '{}': expected {}", text, range.describe()));
    }
    duration = *value;
  };
  command.add_option_function<std::string>(name, parse, description)->type_name("DURATION");
}

void add_common(CLI::App& app, ParsedArgs& parsed) {
  ClientOptions& etcd = parsed.options.etcd;
  app.add_option("--config", parsed.options.config,
                 fmt::format("Read [replication] and [ha-store] from FILE\n"
                             "and its drop-in directory\n(default: {})",
                             config::kDefaultConfigFile))
      ->type_name("FILE")
      ->configurable(false);
  app.add_option("--etcd", etcd.members, "Connect to this etcd endpoint; repeat for each member")
      ->type_name("URL");
  app.add_option("--ca", etcd.ca, "Verify etcd's certificates against this CA")->type_name("FILE");
  app.add_option("--cert", etcd.cert,
                 "Authenticate with this client certificate; its common\nname is the etcd user")
      ->type_name("FILE");
  app.add_option("--key", etcd.key, "Use this private key for --cert")->type_name("FILE");
  app.add_flag("--insecure", etcd.insecure, "Allow unencrypted http:// to remote endpoints");
  app.add_option("--name", parsed.options.name,
                 "Set this host's name in etcd (default: the hostname)")
      ->type_name("NAME")
      ->check(check_name);
  app.add_option("--lock-dir", parsed.lock_dir,
                 "Keep this host's record of its disk locks in DIR, to\n"
                 "simulate several hosts on one machine")
      ->type_name("DIR");
}

void add_agent(CLI::App& app, ParsedArgs& parsed) {
  CLI::App* agent =
      cli11::add_subcommand(app, "agent", "Publish this host's heartbeat, VMs and locks");
  agent->footer(
      "Runs until it receives a signal.\n\n"
      "Examples:\n"
      "  vxenstored-replicate agent --interval 2s\n");
  agent->add_flag("--vms,!--no-vms", parsed.agent.vms,
                  "Publish the list of running VMs (default: on)");
  add_duration(*agent, "--interval", parsed.agent.interval, {100ms, 5s},
               "Send a heartbeat at this interval (default: 1s)");
  agent
      ->add_option(
          "--allow-duplicates", parsed.agent.allow_duplicates,
          "Let the VMs with these names share a name or a\nwritable disk with VMs on other hosts")
      ->type_name("GLOB...");
}

void add_serve(CLI::App& app, ParsedArgs& parsed) {
  ServeOptions& options = parsed.serve;
  CLI::App* serve =
      cli11::add_subcommand(app, "serve", "Serve an HA store as its leader, or stand by");
  serve->footer(
      "Run this command on two or more members of the pool. One becomes the leader,\n"
      "and the others stand by for failover.\n\n"
      "Examples:\n"
      "  vxenstored-replicate serve --ttl 5s\n");
  serve->add_option("--store", options.store, "Set the store's name in etcd (default: ha)")
      ->type_name("NAME")
      ->check(check_name);
  add_duration(*serve, "--request-timeout", options.request_timeout, {500ms, 1h},
               "Fail a request after this long without the leader\n"
               "(default: 10s, or 4 times the TTL if that is longer)");
  serve
      ->add_option("--run-dir", options.run_dir,
                   "Keep the socket and journal in DIR\n(default: /run/vxenstored-ha)")
      ->type_name("DIR");
  serve
      ->add_option("--state-dir", options.state_dir,
                   "Keep the history in DIR\n(default: /var/lib/vxenstored-ha)")
      ->type_name("DIR");
  serve
      ->add_option("--listen", options.listen,
                   "Accept other members only at this address (default:\n"
                   "its registered address, if that is numeric and local)")
      ->type_name("HOST[:PORT]");
  add_duration(*serve, "--ttl", options.ttl, {500ms, 10min},
               "Fail over after this long without a heartbeat from the\nleader (default: 1.5s)");
}

/// Adds the `pool` commands that change the leader of an HA store.
void add_leadership_commands(CLI::App& pool, ParsedArgs& parsed) {
  const auto add_shared = [](CLI::App& command, auto& options) {
    command.add_option("--store", options.store, "Select the store (default: name in [ha-store])")
        ->type_name("NAME")
        ->check(check_name);
    add_duration(command, "--timeout", options.timeout, {100ms, 1h},
                 "Wait this long for the new leader (default: 60s)");
  };
  CLI::App* transfer = cli11::add_subcommand(
      pool, "transfer", "Move the leadership of an HA store to another member");
  transfer->footer(
      "Waits until the new leader is serving. The old leader remains a member.\n\n"
      "Examples:\n"
      "  vxs pool transfer         Move the leadership to any other member\n"
      "  vxs pool transfer host-b  Move it to host-b\n");
  transfer->add_option("HOST", parsed.transfer.host, "Make this member the leader")
      ->check(check_name);
  add_shared(*transfer, parsed.transfer);
  CLI::App* recover =
      cli11::add_subcommand(pool, "recover", "Resume an HA store after etcd has lost data");
  recover->footer(
      "Without --accept-loss, prints the newest state of each member and changes\nnothing.\n\n"
      "Examples:\n"
      "  vxs pool recover\n"
      "  vxs pool recover --accept-loss --from host-a\n");
  recover->add_flag("--accept-loss", parsed.recover.accept_loss,
                    "Resume although acknowledged writes may be lost");
  recover->add_option("--from", parsed.recover.host, "Keep the journal of this member")
      ->type_name("HOST")
      ->check(check_name);
  recover->add_flag("--from-etcd", parsed.from_etcd, "Keep the journal in etcd");
  add_shared(*recover, parsed.recover);
}

void add_vm_commands(CLI::App& pool, ParsedArgs& parsed) {
  CLI::App* vms = cli11::add_subcommand(pool, "vms", "List VMs and the hosts they run on");
  vms->footer(
      "Examples:\n"
      "  vxs pool vms 'web*'         Find the hosts that run these VMs\n"
      "  vxs pool vms --host host-a  List the last known VMs of host-a\n"
      "  vxs pool vms --json         Print one JSON object per VM\n");
  vms->add_option("PATTERN", parsed.vms.pattern, "Match VM names or UUIDs against this glob");
  vms->add_option("--host", parsed.vms.host, "List only this host's VMs, even if it is unreachable")
      ->type_name("NAME")
      ->check(check_name);
  vms->add_flag("--last-boot", parsed.vms.last_boot,
                "List the VMs that ran before the last reboot");
  cli11::add_subcommand(pool, "watch", "Print all VMs, then each change, as JSON lines")
      ->footer("Examples:\n  vxs pool watch | jq .vm\n");
}

void add_copies(CLI::App& pool, CopiesOptions& options) {
  CLI::App* copies =
      cli11::add_subcommand(pool, "copies", "List and manage the copies of the hosts' histories");
  copies->footer(
      "Examples:\n"
      "  vxs pool copies                  List each copy with its age and size\n"
      "  vxs pool copies --enable         Keep the copies wherever etcd runs\n"
      "  vxs pool copies --delete host-a  Delete the history of a removed host\n");
  copies->add_flag("--enable", options.enable, "Keep the copies on the machines that run etcd");
  copies->add_option("--servers", options.servers, "Keep the copies on these machines")
      ->type_name("NAME...")
      ->delimiter(',')
      ->check(check_name)
      ->excludes("--enable");
  copies->add_option("--delete", options.deleted_host, "Delete all copies of this host's history")
      ->type_name("HOST")
      ->check(check_name)
      ->excludes("--enable", "--servers");
}

void add_bootstrap(CLI::App& pool, ParsedArgs& parsed) {
  CLI::App* bootstrap =
      cli11::add_subcommand(pool, "bootstrap", "Create an HA store in etcd from a journal");
  bootstrap->footer(
      "Examples:\n"
      "  vxs pool bootstrap ha --journal-dir /run/vxenstored-ha/journal\n");
  bootstrap->add_option("STORE", parsed.bootstrap.store, "Create the store under this name")
      ->required()
      ->check(check_name);
  bootstrap
      ->add_option("--journal-dir", parsed.bootstrap.journal_dir,
                   "Read the journal from DIR (default: the daemon's)")
      ->type_name("DIR");
  bootstrap
      ->add_option("--replace", parsed.bootstrap.replace_term,
                   "Overwrite the existing store if its term is TERM")
      ->type_name("TERM")
      ->check(check_range(1, std::numeric_limits<std::uint64_t>::max()));
}

void add_release(CLI::App& pool, ReleaseOptions& options) {
  CLI::App* release = cli11::add_subcommand(pool, "release", "Release the disk locks of a host");
  release->footer(
      "Examples:\n"
      "  vxs pool release host-a                   Fence host-a and release its locks\n"
      "  vxs pool release host-a --already-fenced  Release the locks of a dead host\n");
  release->add_option("HOST", options.hosts, "Release the locks of these hosts")
      ->required()
      ->check(check_name);
  // An empty value, as from an unset shell variable, must not select all disks.
  release->add_option("--disk", options.disk, "Release only this disk (see 'vxs pool locks')")
      ->type_name("DISK")
      ->check([](const std::string& disk) {
        return std::string(disk.empty() ? "invalid disk '': expected a disk's identity" : "");
      });
  release->add_flag("--already-fenced", options.already_fenced,
                    "Do not run the fence command; use only if the host is\n"
                    "known to be powered off");
  release
      ->add_option("--fence", options.fence,
                   "Power off the host with COMMAND; {host} expands to\nits name")
      ->type_name("COMMAND");
  add_duration(*release, "--fence-timeout", options.fence_timeout, {100ms, 1h},
               "Kill the fence command after this long (default: 60s)");
}

void add_confirm(CLI::App& pool, ConfirmOptions& options) {
  CLI::App* confirm =
      cli11::add_subcommand(pool, "confirm", "Resume work after a boot without an etcd machine");
  confirm->footer(
      "Without --restored, first check that the pool was not restored anywhere.\n\n"
      "Examples:\n"
      "  vxs pool confirm             Continue in the cluster that this host has joined\n"
      "  vxs pool confirm --restored  Leave that cluster for the restored one\n");
  confirm->add_flag("--restored", options.is_restored,
                    "Adopt a restored cluster of your own etcd instead");
}

void add_pool(CLI::App& app, ParsedArgs& parsed) {
  CLI::App& pool = *cli11::add_subcommand(app, "pool", "Inspect and manage a pool of hosts");
  pool.require_subcommand(0, 1);
  pool.footer(
      "The default command is status.\n\n"
      "Examples:\n"
      "  vxs pool             Show the hosts and any problems\n"
      "  vxs pool vms 'web*'  Find the hosts that run these VMs\n");
  pool.add_flag("--json", parsed.json, "Print one JSON object per line");
  cli11::add_subcommand(pool, "status", "Show the hosts, the HA store and any problems")
      ->footer("Examples:\n  vxs pool status --json\n");
  add_vm_commands(pool, parsed);
  add_copies(pool, parsed.copies);
  cli11::add_subcommand(pool, "locks", "List the disk locks")
      ->footer("Examples:\n  vxs pool locks --json\n");
  add_release(pool, parsed.release);
  add_confirm(pool, parsed.confirm);
  add_leadership_commands(pool, parsed);
  add_bootstrap(pool, parsed);
}

std::string check_device(const std::string& device) {
  const bool is_word = std::ranges::all_of(device, [](char c) { return c > ' ' && c != ','; });
  if (is_word && !device.empty()) return {};
  return "invalid device '" + device + "': expected a word without commas, such as vbd/7/51712";
}

void add_lock_attach(CLI::App& lock, LockOptions& options) {
  Attachment& attachment = options.attachment;
  CLI::App* attach = cli11::add_subcommand(lock, "attach", "Lock a disk");
  attach->footer(
      "Examples:\n"
      "  vxenstored-replicate lock attach /dev/vg0/web1 --device vbd/7/51712 \\\n"
      "      --domid 7 --vm web1 --uuid UUID\n");
  attach->add_option("PATH", options.path, "Lock this block device or file")->required();
  attach->add_option("--device", attachment.device, "Hold the lock until DEVICE is detached")
      ->type_name("DEVICE")
      ->required()
      ->check(check_device);
  attach->add_option("--domid", attachment.domid, "Set the guest's domain ID")
      ->type_name("DOMID")
      ->required()
      ->check(check_range(0, 65'535));
  attach->add_option("--vm", attachment.vm, "Set the VM's name")->type_name("NAME")->required();
  attach->add_option("--uuid", attachment.uuid, "Set the VM's UUID")
      ->type_name("UUID")
      ->required()
      ->check([](const std::string& uuid) {
        return xen::is_uuid(uuid) ? ""
                                  : "invalid UUID '" + uuid + "': expected 8-4-4-4-12 hex digits";
      });
  attach->add_flag("--receiver", attachment.is_receiver,
                   "Share the lock with the sender of a migration");
  attach->add_flag("--restore", attachment.is_restore, "Take over the lock of the saved VM")
      ->excludes("--receiver");
  attach->add_flag("--override", attachment.override_unavailable,
                   "Succeed without the lock if etcd is unavailable");
}

void add_lock(CLI::App& app, ParsedArgs& parsed) {
  LockOptions& options = parsed.lock;
  CLI::App* lock =
      cli11::add_subcommand(app, "lock", "Lock and unlock disks for the hotplug script");
  lock->require_subcommand(1);
  lock->footer(
      "Administrators use 'vxs pool locks' and 'vxs pool release'.\n\n"
      "Examples:\n  vxenstored-replicate lock sync\n");
  add_duration(*lock, "--timeout", options.timeout, {1ms, 10min},
               "Wait this long for etcd (default: 15s)");
  cli11::add_subcommand(*lock, "sync", "Retry this host's pending releases and locks")
      ->footer("Examples:\n  vxenstored-replicate lock sync\n");
  add_lock_attach(*lock, options);
  CLI::App* detach = cli11::add_subcommand(*lock, "detach", "Unlock a disk");
  detach->footer("Examples:\n  vxenstored-replicate lock detach vbd/7/51712\n");
  detach->add_option("DEVICE", options.attachment.device, "Release the lock of this device")
      ->required()
      ->check(check_device);
  detach->add_flag("--reboot", options.is_rebooting,
                   "Keep the lock for a minute, for the VM's next domain");
  detach->add_flag("--saved", options.is_saved, "Keep the lock until the VM is restored")
      ->excludes("--reboot");
  cli11::add_subcommand(*lock, "ready", "Check that new locks can be granted")
      ->footer("Examples:\n  vxenstored-replicate lock ready\n");
}

void add_records(CLI::App& app, RecordsOptions& options) {
  CLI::App* records =
      cli11::add_subcommand(app, "records", "Access the pool's keys for the set-up commands");
  records->footer(
      "This interface is internal, and may change in any version.\n\n"
      "Examples:\n  vxenstored-replicate records machines\n");
  records->add_option("ACTION", options.action, "Perform this action")->required();
  records->add_option("MACHINE", options.machine, "Apply it to this line of 'machines'");
}

/// Returns the command whose option is set by `key` in [replication].
CLI::App* command_for_key(CLI::App& app, std::string_view key) {
  if (key == "fence" || key == "fence-timeout") {
    return app.get_subcommand("pool")->get_subcommand("release");
  }
  CLI::App* const agent = app.get_subcommand("agent");
  return agent->get_option_no_throw(fmt::format("--{}", key)) != nullptr ? agent : &app;
}

/// Passes a key in [replication] or [ha-store] to the option of the same name, unless the command
/// line has set that option. Ignores the daemon's keys.
Result<void> apply_assignment(const config::Assignment& assignment, CLI::App& app) {
  std::string_view key = assignment.key;
  if (config::is_copies_key(key) || config::is_removed_key(key)) return {};
  CLI::App* command = nullptr;
  if (consume_prefix(key, "ha-store.")) {
    command = app.get_subcommand("serve");
    if (key == "name") key = "store";
  } else if (consume_prefix(key, "replication.")) {
    command = command_for_key(app, key);
  } else {
    return {};
  }
  const std::string name = fmt::format("--{}", key);
  CLI::Option* const option = command->get_option_no_throw(name);
  if (option == nullptr || !option->get_configurable() || key.starts_with("no-")) {
    return invalid(fmt::format("unknown key '{}'", assignment.key));
  }
  if (!option->empty() || assignment.values.empty()) return {};
  try {
    option->add_result(assignment.values)->run_callback();
  } catch (const CLI::ParseError& error) {
    std::string message = describe_error(error, *command, "");
    if (const std::size_t at = message.find(name); at != std::string::npos) {
      message.replace(at, name.size(), assignment.key);
    }
    return invalid(std::move(message));
  }
  return {};
}

/// Whether the command only reads the pool, so that an invalid setting need not prevent it.
bool is_pool_query(const CLI::App& app) {
  const CLI::App& command = *app.get_subcommands().front();
  if (command.get_name() != "pool") return false;
  const auto selected = command.get_subcommands();
  if (selected.empty()) return true;
  const CLI::App& query = *selected.front();
  if (query.get_name() == "copies" &&
      query.count("--enable") + query.count("--servers") + query.count("--delete") != 0)
    return false;
  return client::is_pool_query(query.get_name());
}

/// Reads and applies the configuration files. REQUIRES: `app` has parsed the command line.
Result<void> apply_config_files(CLI::App& app, Options& options) {
  const auto tolerate = [&](const Error& error) -> Result<void> {
    if (!is_pool_query(app)) return tl::unexpected(error);
    fmt::print(stderr, "vxs pool: warning: ignoring invalid configuration: {}\n", error.text());
    options.etcd.endpoint_cache.clear();  // The remaining settings may name another cluster.
    return {};
  };
  options.files = VXS_TRY(config::read_config_files(options.config, app.count("--config") > 0));
  if (const auto listed = config::list_assignments(options.files); !listed) {
    VXS_TRY(tolerate(listed.error()));
    options.files = config::salvage_files(options.config, listed.error().message,
                                          [](const config::ConfigFiles& files) {
                                            return config::list_assignments(files).has_value();
                                          });
  }
  const auto assignments = VXS_TRY(config::list_assignments(options.files));
  for (const config::Assignment& assignment : assignments) {
    if (!assignment.overridden_at.empty()) continue;
    const auto result = apply_assignment(assignment, app);
    if (!result)
      VXS_TRY(
          tolerate(invalid(assignment.location + ": " + result.error().message, result.error().hint)
                       .value()));
  }
  return {};
}

using Command = decltype(Options::command);

Result<Command> select_pool_command(const CLI::App& pool, ParsedArgs& parsed) {
  const auto selected = pool.get_subcommands();
  const std::string name = selected.empty() ? "status" : selected.front()->get_name();
  parsed.vms.json = parsed.copies.json = parsed.json;
  if (parsed.transfer.store.empty()) parsed.transfer.store = parsed.serve.store;
  if (parsed.recover.store.empty()) parsed.recover.store = parsed.serve.store;
  const int sources = (parsed.from_etcd ? 1 : 0) + (parsed.recover.host.empty() ? 0 : 1);
  if (sources != (parsed.recover.accept_loss ? 1 : 0)) {
    return invalid("--accept-loss must be combined with either --from HOST or --from-etcd");
  }
  if (name == "status") return StatusOptions{.json = parsed.json};
  if (name == "vms") return parsed.vms;
  if (name == "watch") return WatchOptions{};
  if (name == "copies") return parsed.copies;
  if (name == "locks") return LocksOptions{.json = parsed.json};
  if (name == "release") return parsed.release;
  if (name == "confirm") return parsed.confirm;
  if (name == "transfer") return parsed.transfer;
  if (name == "recover") return parsed.recover;
  if (name == "bootstrap") return parsed.bootstrap;
  return invalid(fmt::format("unknown command '{}'", name));
}

Result<Command> select_command(const CLI::App& app, ParsedArgs& parsed) {
  const CLI::App& command = *app.get_subcommands().front();
  if (command.get_name() == "agent") return parsed.agent;
  if (command.get_name() == "records") return parsed.records;
  if (command.get_name() == "serve") {
    if (parsed.serve.request_timeout == 0ms) {
      parsed.serve.request_timeout = std::max(10'000ms, 4 * parsed.serve.ttl);
    }
    return parsed.serve;
  }
  if (command.get_name() == "lock") {
    if (command.got_subcommand("attach")) parsed.lock.action = LockOptions::Action::kAttach;
    if (command.got_subcommand("detach")) parsed.lock.action = LockOptions::Action::kDetach;
    if (command.got_subcommand("ready")) parsed.lock.action = LockOptions::Action::kReady;
    return parsed.lock;
  }
  return select_pool_command(command, parsed);
}

/// Sets the timeout of etcd calls for the selected command. A replicator allows a fifth of its TTL,
/// so that it can try other members before it is presumed dead.
void set_call_timeout(Options& options) {
  ClientOptions& etcd = options.etcd;
  if (const auto* serve = std::get_if<ServeOptions>(&options.command)) {
    etcd.call_timeout = serve->ttl / 5;
    etcd.timeout_setting = "ttl in [ha-store] to at least 10 times its latency";
  } else if (const auto* agent = std::get_if<AgentOptions>(&options.command)) {
    etcd.call_timeout = agent->interval;
    etcd.timeout_setting = "interval in [replication] to at least twice its latency";
  } else if (std::holds_alternative<LockOptions>(options.command)) {
    // The last attempt may try every member, and must end before the hotplug script is killed.
    etcd.call_timeout = std::chrono::seconds(2);
  } else {
    etcd.call_timeout = std::chrono::seconds(5);
  }
}

/// Completes `parsed.options`. REQUIRES: `app` has parsed the command line.
Result<void> complete_options(CLI::App& app, ParsedArgs& parsed) {
  Options& options = parsed.options;
  // A query of another cluster must not replace the endpoints that this host's services rely on.
  if (app.count("--etcd") == 0 && options.config == config::kDefaultConfigFile) {
    options.etcd.endpoint_cache = kEndpointCache;
  }
  VXS_TRY(apply_config_files(app, options));
  options.command = VXS_TRY(select_command(app, parsed));
  set_call_timeout(options);
  options.ha_state_dir = parsed.serve.state_dir;
  if (!parsed.lock_dir.empty()) options.locks.run_dir = options.locks.state_dir = parsed.lock_dir;
  options.locks.is_synced =
      !parsed.lock_dir.empty() ||
      (options.config == vxs::config::kDefaultConfigFile && !options.etcd.endpoint_cache.empty());
  // The default directories describe another pool.
  if (!options.locks.is_synced && std::holds_alternative<ServeOptions>(options.command))
    options.locks.run_dir = options.locks.state_dir = parsed.serve.state_dir + "/locks";
  options.locks.interval = std::min(2 * parsed.agent.interval, kLockHeartbeatInterval);
  if (!options.etcd.members.empty()) return {};
  return invalid("this host is not in a pool: no etcd endpoint is configured",
                 fmt::format("run 'vxs pool create' or 'vxs pool join'. To use your own etcd, set "
                             "etcd = [\"https://HOST:2379\"] in section [replication] of {}",
                             options.config));
}

}  // namespace

Result<config::Config> Options::daemon_config() const {
  return vxs::config::resolve({}, files, vxs::config::process_environment());
}

Result<Options, EarlyExit> parse_command_line(int argc, const char* const* argv) {
  const auto parser =
      cli11::make_app("Connect this host to a pool through etcd", "vxenstored-replicate");
  CLI::App& app = *parser;
  app.footer(
      "Examples:\n"
      "  vxenstored-replicate agent             Publish this host's VMs and locks\n"
      "  vxenstored-replicate serve             Join the HA store\n"
      "  vxenstored-replicate help serve        Print the options of a command\n");
  app.set_version_flag("--version", "vxenstored-replicate " + std::string(vxs::version()))
      ->description("Print the version and exit");
  app.require_subcommand(1);
  app.fallthrough();
  ParsedArgs parsed;
  parsed.options.name = daemon::host_name();
  add_common(app, parsed);
  add_agent(app, parsed);
  add_serve(app, parsed);
  add_pool(app, parsed);
  add_lock(app, parsed);
  add_records(app, parsed.records);
  if (argc <= 1) return tl::unexpected(EarlyExit{0, help_text(app, app)});
  try {
    cli11::parse(app, argc, argv);
  } catch (const CLI::ParseError& error) {
    return tl::unexpected(make_early_exit(app, error));
  }
  if (const auto completed = complete_options(app, parsed); !completed) {
    return tl::unexpected(
        EarlyExit{2, fmt::format("vxenstored-replicate: {}\n", error_lines(completed.error()))});
  }
  return std::move(parsed.options);
}

}  // namespace vxs::replication
