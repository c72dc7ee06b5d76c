// CLI11 is confined to this file.
#include "replication/app/options.hh"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <limits>

#include "daemon/config/file.hh"
#include "daemon/config/options.hh"
#include "protocol/path.hh"
#include "replication/leader/leader_key.hh"
#include "replication/mirror/byte_budget.hh"
#include "replication/vms/vm_entry.hh"
#include "store/base/byte_size.hh"
#include "store/base/cli11/cli11.hh"
#include "store/base/duration.hh"
#include "store/base/numbers.hh"
#include "store/base/text.hh"
#include "store/base/version.hh"

namespace vxs::replication {
namespace {

using namespace std::chrono_literals;

constexpr const char* kExitCodes =
    "Exit status:\n  0  Success\n  1  Nothing found, or the operation was refused\n  2  Invalid "
    "command line or configuration\n  3  etcd or the journal is unavailable\n";

/// The keys in [replication] that are options of the `mirror` subcommand.
constexpr std::array<std::string_view, 6> kMirrorKeys{"vms",     "vm-keys",  "allow-duplicates",
                                                      "journal", "interval", "budget"};
/// The maximum number of --vm-keys. Each key adds one watch per domain, so the limit bounds the
/// number of watches.
constexpr int kMaxVmKeys = 16;

std::string check_name(const std::string& name) {
  if (is_valid_name(name)) return {};
  return "invalid name '" + name +
         "': expected 1 to 64 letters, digits, '-', '_' or '.', not starting with '-' or '.'";
}

/// Parses NAME, NAME=HOST or NAME=HOST:PORT. The host defaults to the name.
Result<Member> parse_member(const std::string& text) {
  constexpr std::uint16_t kDefaultPort = 2390;
  const std::size_t equals = text.find('=');
  Member member{.name = text.substr(0, equals),
                .address = equals == std::string::npos ? text : text.substr(equals + 1)};
  if (std::string error = check_name(member.name); !error.empty()) return invalid(std::move(error));
  if (member.address.find(':') == std::string::npos || member.address.ends_with(']')) {
    member.address += fmt::format(":{}", kDefaultPort);
  }
  const std::size_t colon = member.address.rfind(':');
  const std::string host = member.address.substr(0, colon);
  const bool is_ipv6 = host.starts_with('[') && host.ends_with(']');
  if (host.empty() || host.find_first_of(is_ipv6 ? "/ " : "/ :") != std::string::npos ||
      parse_integer<std::uint16_t>(member.address.substr(colon + 1)).value_or(0) == 0) {
    return invalid(
        fmt::format("invalid member '{}': expected NAME, NAME=HOST or NAME=HOST:PORT", text));
  }
  return member;
}

/// Parses the members of an HA store, which must include the host `own_name`.
Result<std::vector<Member>> parse_members(const std::vector<std::string>& texts,
                                          const std::string& own_name) {
  std::vector<Member> members;
  const auto contains = [&members](const std::string& name) {
    return std::ranges::find(members, name, &Member::name) != members.end();
  };
  for (const std::string& text : texts) {
    Member member = VXS_TRY(parse_member(text));
    if (contains(member.name)) return invalid(fmt::format("duplicate member '{}'", member.name));
    members.push_back(std::move(member));
  }
  if (contains(own_name)) return members;
  return invalid(
      fmt::format("{0} is not a member of the HA store: list all of its hosts in [ha-store], as in "
                  "members = [\"{0}=10.0.0.1\", ...], or pass --members",
                  own_name));
}

/// Validates a store name with an optional pool: "host-a" or "paris/host-a".
std::string check_store(const std::string& name) {
  const std::size_t slash = name.find('/');
  if (slash == std::string::npos) return check_name(name);
  const std::string error = check_name(name.substr(0, slash));
  return error.empty() ? check_name(name.substr(slash + 1)) : error;
}

/// Validates a node path relative to the domain path.
std::string check_vm_key(const std::string& key) {
  std::string scratch;
  const bool is_valid = !key.starts_with('/') &&
                        protocol::canonicalize_path(key, {.guest_limit = 256}, scratch).has_value();
  return is_valid ? std::string()
                  : "invalid node '" + key +
                        "': expected a path relative to the domain path, such as control/shutdown";
}

std::string check_budget(const std::string& text) {
  if (parse_size(text).value_or(0) >= MirrorBudget::kMinLimit) return {};
  return fmt::format("invalid size '{}': expected {} or more", text,
                     format_size(MirrorBudget::kMinLimit));
}

/// Returns a validator that accepts decimal integers from `min` to `max`.
auto check_range(std::uint64_t min, std::uint64_t max) {
  return [min, max](const std::string& text) {
    const auto value = parse_integer<std::uint64_t>(text);
    if (value && *value >= min && *value <= max) return std::string();
    return fmt::format("invalid value '{}': expected an integer from {} to {}", text, min, max);
  };
}

std::string host_name() {
  std::array<char, 65> name{};
  (void)gethostname(name.data(), name.size() - 1);
  return name.data();
}

/// The variables that CLI11 parses into. Only the options of the selected subcommand are returned.
struct ParsedArgs {
  Options options;
  ClientOptions etcd;
  MirrorOptions mirror;
  ServeOptions serve;
  std::vector<std::string> members;
  LockOptions lock;
  ListOptions list;
  VmsOptions vms;
  OpenOptions open;
  BootstrapOptions bootstrap;
  TransferOptions transfer;
  RecoverOptions recover;
  bool from_etcd = false;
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
  ClientOptions& etcd = parsed.etcd;
  app.add_option("--config", parsed.options.config,
                 fmt::format("Read [replication], [ha-store] and [fleet.*] from FILE\n"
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
  app.add_option_function<std::string>(
         "--etcd-quota",
         [&etcd](const std::string& text) { etcd.quota_bytes = parse_size(text).value_or(0); },
         "Warn before etcd's database reaches this size; set it to\n"
         "etcd's quota-backend-bytes (default: 2GiB)")
      ->type_name("SIZE")
      ->check([](const std::string& text) {
        if (parse_size(text).value_or(0) > 0) return std::string();
        return fmt::format("invalid size '{}': expected a number and a unit, such as 8GiB", text);
      });
  app.add_option("--name", parsed.options.name,
                 "Set this host's name in etcd (default: the hostname)")
      ->type_name("NAME")
      ->check(check_name);
}

void add_mirror(CLI::App& app, ParsedArgs& parsed) {
  CLI::App* mirror =
      cli11::add_subcommand(app, "mirror", "Mirror this host's VM list and journal to etcd");
  mirror->footer(
      "Runs until it receives a signal.\n\n"
      "Examples:\n"
      "  vxenstored-replicate mirror            Mirror only the VM list\n"
      "  vxenstored-replicate mirror --journal  Mirror the whole store as well\n");
  mirror->add_flag("--vms,!--no-vms", parsed.mirror.vms,
                   "Mirror the list of running VMs (default: on)");
  mirror
      ->add_option("--vm-keys", parsed.mirror.vm_keys,
                   "Include these nodes of each VM in the list (up to 16,\n"
                   "relative to /local/domain/N)")
      ->type_name("NODE...")
      ->expected(1, kMaxVmKeys)
      ->check(check_vm_key);
  mirror->add_flag("--journal", parsed.mirror.journal,
                   "Mirror the journal, which contains every value,\nincluding passwords");
  mirror
      ->add_option("--journal-dir", parsed.mirror.journal_dir,
                   "Read the journal from DIR (default: the daemon's)")
      ->type_name("DIR");
  add_duration(*mirror, "--interval", parsed.mirror.interval, {100ms, 5s},
               "Upload changes at this interval (default: 1s)");
  mirror
      ->add_option_function<std::string>(
          "--budget",
          [&parsed](const std::string& text) {
            parsed.mirror.budget = parse_size(text).value_or(0);
          },
          "Limit this host's share of etcd's database\n(default: 64MiB)")
      ->type_name("SIZE")
      ->check(check_budget);
  mirror
      ->add_option(
          "--allow-duplicates", parsed.mirror.allow_duplicates,
          "Let the VMs with these names share a name or a\nwritable disk with VMs on other hosts")
      ->type_name("GLOB...");
}

void add_serve(CLI::App& app, ParsedArgs& parsed) {
  ServeOptions& options = parsed.serve;
  CLI::App* serve =
      cli11::add_subcommand(app, "serve", "Serve an HA store as its leader, or stand by");
  serve->footer(
      "Run this command on every host of the HA store. One host becomes the leader,\n"
      "and the others stand by for failover.\n\n"
      "Examples:\n"
      "  vxenstored-replicate serve --members a=10.0.0.1 b=10.0.0.2\n"
      "  vxenstored-replicate serve --fence 'power-off {host}'\n");
  serve->add_option("--store", options.store, "Set the store's name in etcd (default: ha)")
      ->type_name("NAME")
      ->check(check_name);
  serve
      ->add_option("--members", parsed.members,
                   "List all hosts of the store, each as\n"
                   "NAME[=HOST[:PORT]] (default port: 2390)")
      ->type_name("MEMBER...");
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
  add_duration(*serve, "--ttl", options.ttl, {500ms, 10min},
               "Fail over after this long without a heartbeat from the\nleader (default: 1.5s)");
  serve
      ->add_option("--fence", options.fence,
                   "Run COMMAND before replacing a leader that does not\n"
                   "respond; {host} expands to its name")
      ->type_name("COMMAND");
  add_duration(*serve, "--fence-delay", options.fence_delay, {100ms, 1h},
               "Give the previous leader this long to step down before\nfencing it (default: 3s)");
  add_duration(*serve, "--fence-timeout", options.fence_timeout, {100ms, 1h},
               "Kill the fence command after this long (default: 60s)");
  serve->add_flag("--force-failover", options.force_failover,
                  "Become the leader without waiting or fencing; use only\n"
                  "if the previous leader is known to be down");
}

/// Adds the `fleet` commands that change the leader of an HA store.
void add_leadership_commands(CLI::App& fleet, ParsedArgs& parsed) {
  const auto add_shared = [](CLI::App& command, auto& options) {
    command.add_option("--store", options.store, "Select the store (default: name in [ha-store])")
        ->type_name("NAME")
        ->check(check_name);
    add_duration(command, "--timeout", options.timeout, {100ms, 1h},
                 "Wait this long for the new leader (default: 60s)");
  };
  CLI::App* transfer = cli11::add_subcommand(
      fleet, "transfer", "Move the leadership of an HA store to another member");
  transfer->footer(
      "Waits until the new leader is serving. The old leader remains a member.\n\n"
      "Examples:\n"
      "  vxs fleet transfer         Move the leadership to any other member\n"
      "  vxs fleet transfer host-b  Move it to host-b\n");
  transfer->add_option("HOST", parsed.transfer.host, "Make this member the leader")
      ->check(check_name);
  add_shared(*transfer, parsed.transfer);
  CLI::App* recover =
      cli11::add_subcommand(fleet, "recover", "Resume an HA store after etcd has lost data");
  recover->footer(
      "Without --accept-loss, prints the newest state of each member and changes\nnothing.\n\n"
      "Examples:\n"
      "  vxs fleet recover\n"
      "  vxs fleet recover --accept-loss --from host-a\n");
  recover->add_flag("--accept-loss", parsed.recover.accept_loss,
                    "Resume although acknowledged writes may be lost");
  recover->add_option("--from", parsed.recover.host, "Keep the journal of this member")
      ->type_name("HOST")
      ->check(check_name);
  recover->add_flag("--from-etcd", parsed.from_etcd, "Keep the journal in etcd");
  add_shared(*recover, parsed.recover);
}

void add_fleet(CLI::App& app, ParsedArgs& parsed) {
  CLI::App* fleet =
      cli11::add_subcommand(app, "fleet", "Inspect the hosts, VMs and stores in etcd");
  fleet->footer(
      "Without a command, lists the stores.\n\n"
      "Examples:\n"
      "  vxs fleet                         List the stores and their hosts\n"
      "  vxs fleet vms 'web*'              Find the hosts that run these VMs\n"
      "  vxs fleet open host-a -- vxs log  Show the last changes on host-a\n");
  fleet->add_flag("--json", parsed.list.json, "Print one JSON object per line");
  CLI::App* vms = cli11::add_subcommand(*fleet, "vms", "List VMs and the hosts they run on");
  vms->footer(
      "Examples:\n"
      "  vxs fleet vms 'web*'         Find the hosts that run these VMs\n"
      "  vxs fleet vms --host host-a  List the last known VMs of host-a\n"
      "  vxs fleet vms --json         Print one JSON object per VM\n");
  vms->add_option("PATTERN", parsed.vms.pattern, "Match VM names or UUIDs against this glob");
  vms->add_option("--host", parsed.vms.host, "List only this host's VMs, even if it is unreachable")
      ->type_name("NAME")
      ->check(check_store);
  vms->add_flag("--last-boot", parsed.vms.last_boot,
                "List the VMs that ran before the last reboot");
  cli11::add_subcommand(*fleet, "watch", "Print all VMs, then each change, as JSON lines")
      ->footer("Examples:\n  vxs fleet watch | jq .vm\n");
  CLI::App* open =
      cli11::add_subcommand(*fleet, "open", "Run a command on a temporary copy of a store");
  open->footer(
      "Starts a temporary vxenstored on the copy. Writes affect only the copy.\n\n"
      "Examples:\n"
      "  vxs fleet open host-a                    Start a shell\n"
      "  vxs fleet open host-a -- vxs log -n 20   Show the last 20 changes\n"
      "  vxs fleet open host-a -- xenstore-ls -f  List all nodes\n");
  open->add_option("STORE", parsed.open.store, "Open this store (NAME or POOL/NAME)")
      ->required()
      ->check(check_store);
  open->add_option("COMMAND", parsed.open.command, "Run this command (default: a shell)");
  CLI::App* bootstrap =
      cli11::add_subcommand(*fleet, "bootstrap", "Create an HA store in etcd from a journal");
  bootstrap->footer(
      "Examples:\n"
      "  vxs fleet bootstrap ha --journal-dir /run/vxenstored-ha/journal\n");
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
  add_leadership_commands(*fleet, parsed);
}

std::string check_device(const std::string& device) {
  const bool is_word = std::ranges::all_of(device, [](char c) { return c > ' ' && c != ','; });
  if (is_word && !device.empty()) return {};
  return "invalid device '" + device + "': expected a word without commas, such as vbd/7/51712";
}

void add_lock_attach(CLI::App& lock, LockOptions& options) {
  Attachment& attachment = options.attachment;
  CLI::App* attach =
      cli11::add_subcommand(lock, "attach", "Lock a disk (used by the hotplug script)");
  attach->footer(
      "Examples:\n"
      "  vxs lock attach /dev/vg0/web1 --device vbd/7/51712 --domid 7 --vm web1 --uuid UUID\n");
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
        return is_uuid(uuid) ? "" : "invalid UUID '" + uuid + "': expected 8-4-4-4-12 hex digits";
      });
  attach->add_flag("--receiver", attachment.is_receiver,
                   "Share the lock with the sender of a migration");
  attach->add_flag("--override", attachment.override_unavailable,
                   "Succeed without the lock if the store is unavailable");
}

void add_lock(CLI::App& app, ParsedArgs& parsed) {
  LockOptions& options = parsed.lock;
  CLI::App* lock = cli11::add_subcommand(app, "lock", "List and release the pool-wide disk locks");
  lock->require_subcommand(0, 1);
  lock->footer(
      "Without a command, lists the locks.\n\n"
      "Examples:\n"
      "  vxs lock                 List the locked disks, their VMs and their hosts\n"
      "  vxs lock release host-a  Fence host-a, so that its VMs can start elsewhere\n");
  lock->add_flag("--json", options.json, "List one JSON object per line");
  add_duration(*lock, "--timeout", options.timeout, {1ms, 10min},
               "Wait this long for the HA store (default: 15s)");
  cli11::add_subcommand(*lock, "list", "List the locks")
      ->footer("Examples:\n  vxs lock list --json\n");
  CLI::App* release =
      cli11::add_subcommand(*lock, "release", "Fence a host, and then release its locks");
  release->footer("Examples:\n  vxs lock release host-a\n");
  release->add_option("HOST", options.host, "Release all locks of this host")
      ->required()
      ->check(check_name);
  release->add_flag("--already-fenced", options.already_fenced,
                    "Do not run the fence command; use only if the host is\n"
                    "known to be powered off");
  cli11::add_subcommand(*lock, "sync", "Retry this host's pending releases and locks")
      ->footer("Examples:\n  vxs lock sync\n");
  add_lock_attach(*lock, options);
  CLI::App* detach =
      cli11::add_subcommand(*lock, "detach", "Unlock a disk (used by the hotplug script)");
  detach->footer("Examples:\n  vxs lock detach vbd/7/51712\n");
  detach->add_option("DEVICE", options.attachment.device, "Release the lock of this device")
      ->required()
      ->check(check_device);
  detach->add_flag("--reboot", options.is_rebooting,
                   "Keep the lock for a minute, for the VM's next domain");
}

/// Completes the options of the `lock` command, which also uses the keys in [ha-store].
Result<void> select_lock(const CLI::App& lock, ParsedArgs& parsed) {
  using Action = LockOptions::Action;
  LockOptions& options = parsed.options.lock.emplace(parsed.lock);
  options.store = parsed.serve;
  options.store.members = VXS_TRY(parse_members(parsed.members, parsed.options.name));
  if (lock.got_subcommand("release")) options.action = Action::kRelease;
  if (lock.got_subcommand("attach")) options.action = Action::kAttach;
  if (lock.got_subcommand("detach")) options.action = Action::kDetach;
  if (lock.got_subcommand("sync")) options.action = Action::kSync;
  return {};
}

/// Returns the innermost command that the command line selected.
const CLI::App& selected_command(const CLI::App& app) {
  const CLI::App* command = &app;
  while (!command->get_subcommands().empty()) command = command->get_subcommands().front();
  return *command;
}

/// Returns the subcommands that `command` defines, selected or not.
std::vector<const CLI::App*> defined_subcommands(const CLI::App& command) {
  return command.get_subcommands([](const CLI::App*) { return true; });
}

/// Returns the command as users type it. The fleet and lock commands are run through vxs.
std::string full_name(const CLI::App& command) {
  if (command.get_name() == "fleet") return "vxs fleet";
  if (command.get_name() == "lock") return "vxs lock";
  const CLI::App* const parent = command.get_parent();
  return parent == nullptr ? command.get_name() : full_name(*parent) + " " + command.get_name();
}

std::string usage_line(const CLI::App& command) {
  std::string text = "Usage: " + full_name(command) + " [OPTIONS]";
  for (const CLI::Option* option : command.get_options()) {
    if (!option->get_positional()) continue;
    const std::string name = option->get_name();
    if (option->get_required()) {
      text += " " + name;
    } else {
      text += option->get_expected_max() > 1 ? " [-- " + name + "...]" : " [" + name + "]";
    }
  }
  if (!defined_subcommands(command).empty()) {
    text += command.get_parent() == nullptr ? " COMMAND" : " [COMMAND]";
  }
  return text + "\n";
}

/// Formats one entry of a help section. `description` may span several lines.
std::string help_row(const std::string& name, const std::string& description) {
  std::string text = fmt::format("  {:<22}", name);
  const std::string indent(24, ' ');
  if (text.back() != ' ') text += "\n" + indent;
  for (const char c : description) {
    text += c;
    if (c == '\n') text += indent;
  }
  return text + "\n";
}

/// Formats the positional arguments or the options of `command`, except --help.
std::string option_rows(const CLI::App& command, bool positional) {
  std::string text;
  for (const CLI::Option* option : command.get_options()) {
    if (option->get_positional() != positional || option == command.get_help_ptr()) continue;
    std::string name = positional ? option->get_name()
                                  : fmt::format("--{}", fmt::join(option->get_lnames(), ", --"));
    if (!positional && option->get_expected_max() > 0) name += " " + option->get_type_name();
    text += help_row(name, option->get_description());
  }
  return text;
}

/// Formats the help of `command`. CLI11's own formatter would print types and validators.
std::string help_text(const CLI::App& app, const CLI::App& command) {
  std::string text = usage_line(command) + "\n" + command.get_description() + "\n";
  const auto add_section = [&text](std::string_view title, const std::string& rows) {
    if (!rows.empty()) text += fmt::format("\n{}:\n{}", title, rows);
  };
  std::string commands;
  for (const CLI::App* subcommand : defined_subcommands(command)) {
    commands += help_row(subcommand->get_name(), subcommand->get_description());
  }
  add_section("Commands", commands);
  add_section("Arguments", option_rows(command, true));
  if (&command != &app) add_section("Options", option_rows(command, false));
  add_section("Global options",
              option_rows(app, false) + help_row("-h, --help", "Print this help and exit"));
  return fmt::format("{}\n{}\n{}", text, command.get_footer(), kExitCodes);
}

/// Returns the first argument that no command or option accepted, or "" if there is none.
std::string first_unparsed(const CLI::App& app) {
  for (const std::string& argument : app.remaining(true)) {
    if (argument != "--") return argument;
  }
  return {};
}

/// Rewords a CLI11 error. `unparsed` is the result of first_unparsed().
std::string describe_error(const CLI::ParseError& error, const CLI::App& command,
                           const std::string& unparsed) {
  if (unparsed.starts_with('-')) return fmt::format("unknown option '{}'", unparsed);
  std::vector<std::string> commands;
  for (const CLI::App* subcommand : defined_subcommands(command))
    commands.push_back(subcommand->get_name());
  if (!unparsed.empty()) {
    if (commands.empty()) return fmt::format("unexpected argument '{}'", unparsed);
    return fmt::format("unknown command '{}': expected one of {}", unparsed,
                       fmt::join(commands, ", "));
  }
  std::string message = error.what();
  const std::string kind = error.get_name();
  if (kind == "RequiredError" && !commands.empty()) {
    return fmt::format("missing command: expected one of {}", fmt::join(commands, ", "));
  }
  if (kind == "ArgumentMismatch") {
    const std::string option = message.substr(0, message.find_first_of(": "));
    const bool has_too_many = message.find("At Most") != std::string::npos;
    return (has_too_many ? "too many values for " : "missing value for ") + option;
  }
  if (kind == "ConversionError") return "invalid value: " + message.substr(message.find(": ") + 2);
  return message;
}

/// Returns the output and exit status for a command line that does not run a command: a request
/// for help or the version, or a usage error.
EarlyExit make_early_exit(const CLI::App& app, const CLI::ParseError& error) {
  const CLI::App& command = selected_command(app);
  const std::string unparsed = first_unparsed(app);
  if (error.get_name() == "CallForVersion" || (unparsed == "version" && &command == &app)) {
    return {0, fmt::format("vxenstored-replicate {}\n", vxs::version())};
  }
  if (error.get_name() == "CallForHelp" || unparsed == "help") return {0, help_text(app, command)};
  return {2, fmt::format("vxenstored-replicate: {}\n{}Run '{} --help' for more information.\n",
                         describe_error(error, command, unparsed), usage_line(command),
                         full_name(command))};
}

/// Applies an assignment in [fleet.NAME] to `pools`, which are sorted by name. `key` is NAME.KEY.
Result<void> add_to_pool(std::string_view key, const std::vector<std::string>& values,
                         std::vector<PoolOptions>& pools) {
  const std::size_t dot = key.rfind('.');
  if (dot == std::string_view::npos) {
    return invalid(
        "invalid entry in [fleet]: expected one section per pool, such as [fleet.paris]");
  }
  const std::string name(key.substr(0, dot));
  if (std::string error = check_name(name); !error.empty()) return invalid(std::move(error));
  auto pool = std::ranges::lower_bound(pools, name, {}, &PoolOptions::name);
  if (pool == pools.end() || pool->name != name) pool = pools.insert(pool, PoolOptions{name, {}});
  const std::string first = values.empty() ? std::string() : values.front();
  if (key.ends_with(".etcd")) {
    pool->etcd.members = values;
  } else if (key.ends_with(".ca")) {
    pool->etcd.ca = first;
  } else if (key.ends_with(".cert")) {
    pool->etcd.cert = first;
  } else if (key.ends_with(".key")) {
    pool->etcd.key = first;
  } else {
    return invalid(fmt::format("unknown key 'fleet.{}'", key));
  }
  return {};
}

/// Passes a key in [replication] or [ha-store] to the option of the same name, unless the command
/// line has set that option. Ignores the daemon's keys.
Result<void> apply_assignment(const config::Assignment& assignment, CLI::App& app,
                              std::vector<PoolOptions>& pools) {
  std::string_view key = assignment.key;
  if (consume_prefix(key, "fleet.")) return add_to_pool(key, assignment.values, pools);
  CLI::App* command = &app;
  if (consume_prefix(key, "ha-store.")) {
    command = app.get_subcommand("serve");
    if (key == "name") key = "store";
  } else if (!consume_prefix(key, "replication.")) {
    return {};
  } else if (std::ranges::find(kMirrorKeys, key) != kMirrorKeys.end()) {
    command = app.get_subcommand("mirror");
  }
  const std::string name = fmt::format("--{}", key);
  CLI::Option* const option = command->get_option_no_throw(name);
  if (option == nullptr || !option->get_configurable()) {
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

/// Reads and applies the configuration files. REQUIRES: `app` has parsed the command line.
Result<void> apply_config_files(CLI::App& app, Options& options) {
  const bool has_etcd_option = app.count("--etcd") > 0;
  options.files = VXS_TRY(config::read_config_files(options.config, app.count("--config") > 0));
  const auto assignments = VXS_TRY(config::list_assignments(options.files));
  for (const config::Assignment& assignment : assignments) {
    if (!assignment.overridden_at.empty()) continue;
    const auto result = apply_assignment(assignment, app, options.pools);
    if (!result) return invalid(assignment.location + ": " + result.error().message);
  }
  if (has_etcd_option) options.pools.clear();
  return {};
}

Result<void> select_command(const CLI::App& app, ParsedArgs& parsed) {
  if (app.got_subcommand("lock")) return select_lock(*app.get_subcommand("lock"), parsed);
  if (app.got_subcommand("mirror")) {
    parsed.options.command = parsed.mirror;
    return {};
  }
  if (app.got_subcommand("serve")) {
    if (parsed.serve.request_timeout == 0ms) {
      parsed.serve.request_timeout = std::max(10'000ms, 4 * parsed.serve.ttl);
    }
    parsed.serve.members = VXS_TRY(parse_members(parsed.members, parsed.options.name));
    parsed.options.command = parsed.serve;
    return {};
  }
  const CLI::App* fleet = app.get_subcommand("fleet");
  parsed.options.command = parsed.list;
  if (fleet->got_subcommand("vms")) {
    parsed.vms.json = parsed.list.json;
    parsed.options.command = parsed.vms;
  }
  if (fleet->got_subcommand("watch")) parsed.options.command = WatchOptions{};
  if (fleet->got_subcommand("open")) parsed.options.command = parsed.open;
  if (fleet->got_subcommand("bootstrap")) parsed.options.command = parsed.bootstrap;
  if (fleet->got_subcommand("transfer")) {
    if (parsed.transfer.store.empty()) parsed.transfer.store = parsed.serve.store;
    parsed.options.command = parsed.transfer;
  }
  if (fleet->got_subcommand("recover")) {
    const int sources = (parsed.from_etcd ? 1 : 0) + (parsed.recover.host.empty() ? 0 : 1);
    if (sources != (parsed.recover.accept_loss ? 1 : 0)) {
      return invalid("--accept-loss must be combined with either --from HOST or --from-etcd");
    }
    if (parsed.recover.store.empty()) parsed.recover.store = parsed.serve.store;
    parsed.options.command = parsed.recover;
  }
  return {};
}

/// Sets the timeout of etcd calls for the selected command. A replicator allows a fifth of its TTL,
/// so that it can try other members before it is presumed dead.
void set_call_timeout(const Options& options, ClientOptions& etcd) {
  if (const auto* serve = std::get_if<ServeOptions>(&options.command)) {
    etcd.call_timeout = serve->ttl / 5;
    etcd.timeout_setting = "ttl in [ha-store] to at least 10 times its latency";
  } else if (const auto* mirror = std::get_if<MirrorOptions>(&options.command)) {
    etcd.call_timeout = mirror->interval;
    etcd.timeout_setting = "interval in [replication] to at least twice its latency";
  } else {
    etcd.call_timeout = std::chrono::seconds(5);
  }
}

/// Selects the pools that the command uses and fills in their default TLS settings. Fails if a pool
/// has no endpoint.
Result<void> select_pools(ParsedArgs& parsed) {
  Options& options = parsed.options;
  if (options.lock) return {};
  const bool queries_all_pools = !std::holds_alternative<MirrorOptions>(options.command) &&
                                 !std::holds_alternative<ServeOptions>(options.command) &&
                                 !std::holds_alternative<TransferOptions>(options.command) &&
                                 !std::holds_alternative<RecoverOptions>(options.command) &&
                                 !std::holds_alternative<BootstrapOptions>(options.command);
  if (!queries_all_pools || options.pools.empty()) options.pools = {{"", parsed.etcd}};
  for (auto& [name, etcd] : options.pools) {
    if (etcd.members.empty()) {
      return invalid(fmt::format(
          "no etcd endpoint is configured: set etcd = [\"https://HOST:2379\"] in section [{}] of "
          "{}, or pass --etcd URL",
          name.empty() ? "replication" : "fleet." + name, options.config));
    }
    if (etcd.ca.empty()) etcd.ca = parsed.etcd.ca;
    if (etcd.cert.empty() && etcd.key.empty()) {
      etcd.cert = parsed.etcd.cert;
      etcd.key = parsed.etcd.key;
    }
    etcd.insecure = parsed.etcd.insecure;
    set_call_timeout(options, etcd);
  }
  return {};
}

}  // namespace

Result<config::Config> Options::daemon_config() const {
  return vxs::config::resolve({}, files, vxs::config::process_environment());
}

Result<Options, EarlyExit> parse_command_line(int argc, const char* const* argv) {
  const auto parser = cli11::make_app("Replicate Xenstore to etcd and inspect the replicas",
                                      "vxenstored-replicate");
  CLI::App& app = *parser;
  app.footer(
      "Examples:\n"
      "  vxenstored-replicate mirror --journal  Mirror this host's store to etcd\n"
      "  vxenstored-replicate serve             Join the HA store\n"
      "  vxenstored-replicate help serve        Print the options of a command\n");
  app.set_version_flag("--version", "vxenstored-replicate " + std::string(vxs::version()))
      ->description("Print the version and exit");
  app.require_subcommand(1);
  app.fallthrough();
  ParsedArgs parsed;
  parsed.options.name = host_name();
  add_common(app, parsed);
  add_mirror(app, parsed);
  add_serve(app, parsed);
  add_fleet(app, parsed);
  add_lock(app, parsed);
  if (argc <= 1) return tl::unexpected(EarlyExit{0, help_text(app, app)});
  try {
    cli11::parse(app, argc, argv);
  } catch (const CLI::ParseError& error) {
    return tl::unexpected(make_early_exit(app, error));
  }
  const auto selected = apply_config_files(app, parsed.options)
                            .and_then([&] { return select_command(app, parsed); })
                            .and_then([&] { return select_pools(parsed); });
  if (!selected) {
    return tl::unexpected(
        EarlyExit{2, fmt::format("vxenstored-replicate: {}\n", selected.error().message)});
  }
  return std::move(parsed.options);
}

}  // namespace vxs::replication
