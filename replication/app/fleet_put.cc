// `vxs fleet bootstrap`: creates an HA store in etcd from a journal directory.
#include <fmt/format.h>

#include "replication/app/commands.hh"
#include "replication/app/driver.hh"
#include "replication/app/writer_note.hh"

namespace vxs::replication {
namespace {

/// The TTL is long so that no host fails over while this command uploads the journal.
constexpr Time kTtl = std::chrono::seconds(10);

class PuttingHost final : public Host {
 public:
  explicit PuttingHost(const Signals& signals) : signals_(signals) {}
  void attend(Writer& writer, Time until) override {
    wait_for({signals_.fd()}, until);
    if (!signals_.take()) return;
    was_interrupted_ = true;
    writer.abandon();
  }
  [[nodiscard]] bool was_interrupted() const noexcept { return was_interrupted_; }

 private:
  const Signals& signals_;
  bool was_interrupted_ = false;
};

}  // namespace

int run(Context& context, const PutOptions& options) {
  std::string directory = options.journal_dir;
  if (directory.empty()) {
    auto found = daemon_journal_dir(context.options);
    if (!found) return report(2, found.error());
    directory = *std::move(found);
  }
  const auto env = store::make_posix_env();
  const auto seq = last_seq(*env, directory);
  if (!seq) return report(kExitUnusable, seq.error().what);
  if (*seq == 0)
    return report(kExitRefused, fmt::format("no journal records found in {}", directory));
  Writer writer(*env, {.store = options.store,
                       .host = context.options.name,
                       .id = fmt::format("{:016x}", env->random_bits()),
                       .role = WriterOptions::Role::kPut,
                       .ttl = kTtl,
                       .interval = kTtl / 6,
                       .journal_dir = directory,
                       .last = read_writer_key(directory + "/.leader"),
                       .local_seq = *seq,
                       .replaced_epoch = options.replace});
  writer.resign();  // takes effect once the whole journal is uploaded
  PuttingHost host(context.signals);
  const auto ended = run(writer, context.etcd, host);
  if (!ended) return report(kExitRefused, ended.error());
  if (host.was_interrupted() && writer.key().epoch == 0) {
    return report(kExitUnusable, "interrupted; etcd was not modified");
  }
  if (host.was_interrupted()) {
    return report(kExitUnusable,
                  fmt::format("interrupted; store '{0}' is incomplete and will not be served. Run "
                              "`vxs fleet bootstrap {0} --replace {1}` to retry",
                              options.store, writer.key().epoch));
  }
  fmt::print("bootstrapped store {} at #{} (term {})\n", options.store, writer.key().seq,
             writer.key().epoch);
  return kExitOk;
}

}  // namespace vxs::replication
