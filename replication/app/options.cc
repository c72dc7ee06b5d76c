// Only this file includes CLI11.
#include "replication/app/options.hh"

#include <unistd.h>

#include <CLI/CLI.hpp>

#include <algorithm>
#include <array>

#include "daemon/host/version.hh"
#include "protocol/path.hh"
#include "replication/app/config_file.hh"
#include "replication/writer/writer_key.hh"

namespace vxs::replication {
namespace {

constexpr const char* kDefaultConfig = "/etc/vxenstored/vxenstored.toml";
constexpr const char* kExitCodes =
    "Exit status: 0 ok, 1 nothing found or refused, 2 usage, 3 etcd or the journal cannot be used.";

/// Keys of [replication] that are options of a subcommand.
constexpr std::array<std::string_view, 4> kCopyKeys{"vms", "vm-keys", "journal", "interval-ms"};
/// Each of them is watched in each domain.
constexpr int kMostVmKeys = 16;

std::string check_name(const std::string& name) {
  if (is_name(name)) return {};
  return "'" + name + "' is no name: letters, digits, '-', '_' and '.', 64 at most";
}

/// Takes one value of a section [fleet.NAME].
void add_to_pool(const ConfigValue& value, std::vector<PoolOptions>& pools) {
  const std::string name = value.section.substr(value.section.find('.') + 1);
  if (const std::string wrong = check_name(name); !wrong.empty()) throw CLI::ConfigError(wrong);
  if (pools.empty() || pools.back().name != name) pools.push_back({name, {}});
  ClientOptions& etcd = pools.back().etcd;
  const std::string first = value.values.empty() ? std::string() : value.values.front();
  if (value.key == "etcd") {
    etcd.members = value.values;
  } else if (value.key == "ca") {
    etcd.ca = first;
  } else if (value.key == "cert") {
    etcd.cert = first;
  } else if (value.key == "key") {
    etcd.key = first;
  } else {
    throw CLI::ConfigError("unknown key " + value.section + "." + value.key);
  }
}

/// Gives CLI11 our sections of the daemon's configuration file, each key as the option of the same
/// name. Those of [fleet.NAME] become `pools`.
class Sections final : public CLI::ConfigBase {
 public:
  /// `etcd`: the option --etcd. Whoever gives it asks for that one alone.
  Sections(std::vector<PoolOptions>& pools, const CLI::Option& etcd) : pools_(pools), etcd_(etcd) {}

  std::vector<CLI::ConfigItem> from_config(std::istream& input) const override {
    std::string text;
    for (std::string line; std::getline(input, line);) text += line + '\n';
    if (input.bad()) throw CLI::ConfigError("cannot be read");
    auto values = parse_config_text(text);
    if (!values) throw CLI::ConfigError("line " + values.error());
    std::vector<CLI::ConfigItem> items;
    for (ConfigValue& value : *values) {
      if (value.section.starts_with("fleet.")) {
        add_to_pool(value, pools_);
        continue;
      }
      CLI::ConfigItem item;
      if (value.section == "shared-store") {
        item.parents = {"serve"};
        if (value.key == "name") value.key = "store";
      }
      if (std::find(kCopyKeys.begin(), kCopyKeys.end(), value.key) != kCopyKeys.end()) {
        item.parents = {"copy"};
      }
      item.name = value.key;
      item.inputs = std::move(value.values);
      items.push_back(std::move(item));
    }
    if (etcd_.count() > 0) pools_.clear();  // so far it can only be of the command line
    return items;
  }

 private:
  std::vector<PoolOptions>& pools_;
  const CLI::Option& etcd_;
};

/// Of any pool: "host-a" or "paris/host-a".
std::string check_store(const std::string& name) {
  const std::size_t slash = name.find('/');
  if (slash == std::string::npos) return check_name(name);
  const std::string wrong = check_name(name.substr(0, slash));
  return wrong.empty() ? check_name(name.substr(slash + 1)) : wrong;
}

/// A node below a domain's home.
std::string check_vm_key(const std::string& key) {
  std::string scratch;
  const bool good = !key.starts_with('/') &&
                    protocol::canonicalize_path(key, {.guest_limit = 256}, scratch).has_value();
  return good ? std::string() : "'" + key + "' is no node of a domain, such as control/shutdown";
}

std::string host_name() {
  std::array<char, 65> name{};
  (void)gethostname(name.data(), name.size() - 1);
  return name.data();
}

/// Options live here while CLI11 parses; only those of the subcommand that was given are returned.
struct Parsed {
  Options options;
  ClientOptions etcd;
  CopyOptions copy;
  std::int64_t interval_ms = 1000, ttl_ms = 1500;
  ServeOptions serve;
  ListOptions list;
  VmsOptions vms;
  OpenOptions open;
  PutOptions put;
};

void add_common(CLI::App& app, Parsed& parsed) {
  ClientOptions& etcd = parsed.etcd;
  app.set_config("--config", kDefaultConfig,
                 "Configuration file: [replication], [shared-store], [fleet]")
      ->type_name("FILE");
  app.allow_config_extras(CLI::config_extras_mode::error);
  const CLI::Option* const members =
      app.add_option("--etcd", etcd.members, "A member of the etcd cluster; give each of them")
          ->type_name("URL");
  app.config_formatter(std::make_shared<Sections>(parsed.options.pools, *members));
  app.add_option("--ca", etcd.ca, "Who signed the members' certificates")->type_name("FILE");
  app.add_option("--cert", etcd.cert, "This host's certificate; its name is the etcd user")
      ->type_name("FILE");
  app.add_option("--key", etcd.key, "The certificate's private key")->type_name("FILE");
  app.add_flag("--insecure", etcd.insecure, "Allow http:// to other machines");
  app.add_option("--name", parsed.options.name,
                 "This host's name in etcd (default: the host's name)")
      ->type_name("NAME")
      ->check(check_name);
}

void add_copy(CLI::App& app, Parsed& parsed) {
  CLI::App* copy =
      app.add_subcommand("copy", "Tell etcd of this host's VMs and store, until it is stopped");
  copy->add_flag("--vms,!--no-vms", parsed.copy.vms, "Which VMs run here (the default)");
  copy->add_option("--vm-keys", parsed.copy.vm_keys,
                   "Nodes of each VM that the list has, below /local/domain/N")
      ->type_name("NODE")
      ->expected(1, kMostVmKeys)
      ->check(check_vm_key);
  copy->add_flag("--journal", parsed.copy.journal,
                 "The whole journal. It holds every value, passwords too");
  copy->add_option("--journal-dir", parsed.copy.journal_dir,
                   "The journal directory (default: as the daemon finds it)")
      ->type_name("DIR");
  copy->add_option("--interval-ms", parsed.interval_ms, "How far the copy may be behind (1000)")
      ->type_name("MS")
      ->check(CLI::Range(100, 5'000));
}

void add_serve(CLI::App& app, Parsed& parsed) {
  ServeOptions& options = parsed.serve;
  CLI::App* serve = app.add_subcommand(
      "serve", "Serve a store that several hosts share, or wait to take it over");
  serve->add_option("--store", options.store, "Its name in etcd (shared)")
      ->type_name("NAME")
      ->check(check_name);
  serve->add_option("--run-dir", options.run_dir, "Its socket and journal (/run/vxenstored-shared)")
      ->type_name("DIR");
  serve->add_option("--state-dir", options.state_dir, "Its history (/var/lib/vxenstored-shared)")
      ->type_name("DIR");
  serve->add_option("--ttl-ms", parsed.ttl_ms, "Take over from a writer so long silent (1500)")
      ->type_name("MS")
      ->check(CLI::Range(500, 600'000));
  serve
      ->add_option("--fence", options.fence,
                   "Run this before taking over; {host} is the silent one. Not 0: try again later")
      ->type_name("COMMAND");
  serve->add_flag("--take-over", options.take_over,
                  "Do not wait: somebody made sure that the last writer is dead");
}

void add_fleet(CLI::App& app, Parsed& parsed) {
  CLI::App* fleet = app.add_subcommand("fleet", "The stores in etcd; alone: lists them");
  fleet->add_flag("--json", parsed.list.json, "Print one JSON object per line");
  CLI::App* vms = fleet->add_subcommand("vms", "Which VM runs on which host");
  vms->add_option("PATTERN", parsed.vms.pattern,
                  "Of the name or UUID, as the shell has them: web*");
  vms->add_option("--host", parsed.vms.host, "Those of this host, which may be dead")
      ->type_name("NAME")
      ->check(check_store);
  vms->add_flag("--last-boot", parsed.vms.last_boot, "Those that ran before a host started last");
  fleet->add_subcommand("watch", "The same as JSON lines, as it changes");
  CLI::App* open = fleet->add_subcommand(
      "open", "Start a private daemon on a copy of a store, and a command or shell beside it");
  open->add_option("STORE", parsed.open.store, "Its name in etcd")->required()->check(check_store);
  open->add_option("COMMAND", parsed.open.command, "After --: the command and its arguments");
  CLI::App* put = fleet->add_subcommand("put", "Make a store in etcd of a journal");
  put->add_option("STORE", parsed.put.store, "Its name in etcd")->required()->check(check_name);
  put->add_option("--journal-dir", parsed.put.journal_dir,
                  "The journal directory (default: as the daemon finds it)")
      ->type_name("DIR");
  put->add_option("--replace", parsed.put.replace, "Replace the store that has this epoch")
      ->type_name("EPOCH");
}

void choose(const CLI::App& app, Parsed& parsed) {
  if (app.got_subcommand("copy")) {
    parsed.copy.interval = std::chrono::milliseconds(parsed.interval_ms);
    parsed.options.command = parsed.copy;
    return;
  }
  if (app.got_subcommand("serve")) {
    parsed.serve.ttl = std::chrono::milliseconds(parsed.ttl_ms);
    parsed.options.command = parsed.serve;
    return;
  }
  const CLI::App* fleet = app.get_subcommand("fleet");
  parsed.options.command = parsed.list;
  if (fleet->got_subcommand("vms")) {
    parsed.vms.json = parsed.list.json;
    parsed.options.command = parsed.vms;
  }
  if (fleet->got_subcommand("watch")) parsed.options.command = WatchOptions{};
  if (fleet->got_subcommand("open")) parsed.options.command = parsed.open;
  if (fleet->got_subcommand("put")) parsed.options.command = parsed.put;
}

/// Whom the command asks. Error: who has no address.
tl::expected<void, std::string> choose_pools(Parsed& parsed) {
  Options& options = parsed.options;
  const bool asks_all = !std::holds_alternative<CopyOptions>(options.command) &&
                        !std::holds_alternative<ServeOptions>(options.command) &&
                        !std::holds_alternative<PutOptions>(options.command);
  if (!asks_all || options.pools.empty()) options.pools = {{"", parsed.etcd}};
  for (auto& [name, etcd] : options.pools) {
    if (etcd.members.empty()) return tl::unexpected(name.empty() ? "replication" : "fleet." + name);
    if (etcd.ca.empty()) etcd.ca = parsed.etcd.ca;
    if (etcd.cert.empty() && etcd.key.empty()) {
      etcd.cert = parsed.etcd.cert;
      etcd.key = parsed.etcd.key;
    }
    etcd.insecure = parsed.etcd.insecure;
  }
  return {};
}

}  // namespace

tl::expected<Options, UsageEnd> parse_command_line(int argc, const char* const* argv) {
  CLI::App app("vxenstored-replicate: copies of Xenstores in etcd", "vxenstored-replicate");
  app.footer(kExitCodes);
  app.set_version_flag("--version", "vxenstored-replicate " + std::string(daemon::kVersion));
  app.require_subcommand(1);
  app.fallthrough();
  Parsed parsed;
  parsed.options.name = host_name();
  add_common(app, parsed);
  add_copy(app, parsed);
  add_serve(app, parsed);
  add_fleet(app, parsed);
  const auto config_file = [&app] { return app.get_config_ptr()->as<std::string>(); };
  try {
    app.parse(argc, argv);
  } catch (const CLI::ConfigError& error) {
    std::string what = error.what();
    constexpr std::string_view kUnknown = "INI was not able to parse ";
    if (what.starts_with(kUnknown)) what.replace(0, kUnknown.size(), "unknown key ");
    return tl::unexpected(
        UsageEnd{2, "vxenstored-replicate: " + config_file() + ": " + what + "\n"});
  } catch (const CLI::ParseError& end) {
    std::ostringstream text;
    const int code = app.exit(end, text, text) == 0 ? 0 : 2;
    return tl::unexpected(UsageEnd{code, text.str()});
  }
  choose(app, parsed);
  if (const auto chosen = choose_pools(parsed); !chosen) {
    return tl::unexpected(UsageEnd{
        2,
        "vxenstored-replicate: no etcd is configured: say etcd = [\"https://HOST:2379\", …] in "
        "the section [" +
            chosen.error() + "] of " + config_file() + ", or --etcd URL\n"});
  }
  parsed.options.config = config_file();
  return std::move(parsed.options);
}

}  // namespace vxs::replication
