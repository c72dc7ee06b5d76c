// `vxs pool bootstrap`: creates an HA store in etcd from a journal directory.
#include <fmt/format.h>

#include <limits>
#include <optional>

#include "replication/app/commands.hh"
#include "replication/app/driver.hh"
#include "replication/ha/bootstrap.hh"
#include "replication/ha/service/leader_marker.hh"

namespace vxs::replication {
namespace {

struct BootstrapOptions {
  std::string store;
  std::string journal_dir;                    ///< empty to use the daemon's journal directory
  std::optional<std::uint64_t> replace_term;  ///< overwrite an existing store that has this term
};

/// The TTL is long so that no host fails over while this command uploads the journal.
constexpr Time kTtl = std::chrono::seconds(10);

class BootstrapHost final : public Host {
 public:
  BootstrapHost(Bootstrap& bootstrap, const Signals& signals)
      : bootstrap_(bootstrap), signals_(signals) {}
  void process_events(Time deadline) override {
    wait_readable({signals_.fd()}, deadline);
    if (!signals_.consume()) return;
    was_interrupted_ = true;
    bootstrap_.abandon();
  }
  [[nodiscard]] bool was_interrupted() const noexcept { return was_interrupted_; }

 private:
  Bootstrap& bootstrap_;
  const Signals& signals_;
  bool was_interrupted_ = false;
};

int run(Context& context, const BootstrapOptions& options) {
  std::string directory = options.journal_dir;
  if (directory.empty()) {
    const auto daemon = context.options.daemon_config();
    if (!daemon) return context.report_error(kExitUsage, daemon.error());
    directory = daemon->journal_dir;
  }
  const auto env = make_posix_env();
  const auto seq = last_seq(*env, directory);
  if (!seq) return context.report_error(kExitUnavailable, seq.error());
  if (*seq == 0)
    return context.report_error(kExitRefused,
                                fmt::format("no journal records found in {}", directory));
  const auto last_written = read_leader_marker(*env, directory);
  if (!last_written) return context.report_error(kExitRefused, last_written.error());
  Bootstrap bootstrap(*env,
                      {.store = options.store,
                       .host = context.options.name,
                       .id = fmt::format("{:016x}", env->random_bits()),
                       .ttl = kTtl,
                       .interval = kTtl / 6,
                       .journal_dir = directory,
                       .last_written = *last_written},
                      *seq, options.replace_term);
  BootstrapHost host(bootstrap, context.signals);
  const auto result = run(bootstrap, context.etcd, host);
  if (!result) return context.report_error(kExitRefused, result.error());
  if (host.was_interrupted() && bootstrap.key().term == 0) {
    return context.report_error(kExitUnavailable, "interrupted; etcd was not modified");
  }
  if (host.was_interrupted()) {
    return context.report_error(
        kExitUnavailable,
        fmt::format("interrupted; store '{0}' is incomplete and will not be served. Run "
                    "'vxs pool bootstrap {0} --replace {1}' to retry",
                    options.store, bootstrap.key().term));
  }
  fmt::print("bootstrapped store {} at #{} (term {})\n", options.store, bootstrap.key().seq,
             bootstrap.key().term);
  return kExitOk;
}

}  // namespace

Command pool_bootstrap_command() {
  Command command = Command::of_pool("bootstrap");
  command.examples = {"vxs pool bootstrap ha --journal-dir /run/vxenstored-ha/journal"};
  BootstrapOptions& options = command.runs<BootstrapOptions>(run);
  command.add("STORE", name_parser(options.store), "Create the store under this name").required();
  command
      .add("--journal-dir", &options.journal_dir,
           "Read the journal from DIR (default: the daemon's)")
      .takes("DIR");
  const auto set_term = [&options](std::uint64_t term) { options.replace_term = term; };
  command
      .add("--replace",
           cli11::integer_parser(set_term, 1, std::numeric_limits<std::uint64_t>::max()),
           "Overwrite the existing store if its term is TERM")
      .takes("TERM");
  command.handles_signals = true;
  return command;
}

}  // namespace vxs::replication
