// `vxenstored-replicate mirror`: mirrors this host's VM list and journal to etcd.
#include <fmt/format.h>
#include <spdlog/spdlog.h>

#include <cstdlib>
#include <filesystem>
#include <optional>

#include "daemon/host/logging/log.hh"
#include "replication/app/commands.hh"
#include "replication/app/driver.hh"
#include "replication/app/vm_report.hh"
#include "replication/app/writer_note.hh"

namespace vxs::replication {
namespace {

/// A mirror is considered abandoned after this many intervals without a heartbeat.
constexpr int kSilentIntervals = 5;
/// Time allowed for uploading the remaining changes during a clean shutdown.
constexpr Time kLastPatience = std::chrono::seconds(5);

class CopyingHost final : public Host {
 public:
  CopyingHost(const Signals& signals, std::optional<WriterNote> note, VmReport* vms)
      : signals_(signals), note_(std::move(note)), vms_(vms) {}

  void attend(Writer& writer, Time until) override {
    if (writer.is_serving()) {
      if (!is_copying_) spdlog::info("mirroring to etcd (term {})", writer.key().epoch);
      is_copying_ = true;
      if (note_) note_->keep(writer.key());
    }
    // poll() ignores negative descriptors.
    wait_for({signals_.fd(), vms_ == nullptr ? -1 : vms_->fd()}, until);
    if (vms_ != nullptr) vms_->step(writer);
    if (signals_.take()) {
      spdlog::info("shutting down");
      writer.resign();
      give_up_at_ = std::min(give_up_at_, now() + kLastPatience);
    }
    if (now() >= give_up_at_) writer.abandon();
  }

  void stop() override {
    if (vms_ != nullptr) vms_->forget();
  }

 private:
  const Signals& signals_;
  std::optional<WriterNote> note_;
  VmReport* const vms_;
  bool is_copying_ = false;
  Time give_up_at_ = Time::max();
};

}  // namespace

int run(Context& context, const CopyOptions& options) {
  if (!options.journal && !options.vms) {
    return report(2,
                  "nothing to mirror: set vms = true or journal = true in [replication], or pass "
                  "--vms or --journal");
  }
  std::string directory;
  std::optional<WriterNote> note;
  if (options.journal) {
    directory = options.journal_dir;
    if (directory.empty()) {
      auto found = daemon_journal_dir(context.options);
      if (!found) return report(2, found.error());
      directory = *std::move(found);
    }
    auto opened = WriterNote::open(directory);
    if (!opened) return report(kExitUnusable, opened.error());
    note = *std::move(opened);
  }
  const auto env = store::make_posix_env();
  Writer writer(*env, {.store = context.options.name,
                       .host = context.options.name,
                       .id = fmt::format("{:016x}", env->random_bits()),
                       .ttl = options.interval * kSilentIntervals,
                       .interval = options.interval,
                       .journal_dir = directory,
                       .last = note ? note->last() : std::nullopt});
  const auto socket = daemon_socket(context.options);
  if (!socket) return report(2, socket.error());
  std::optional<VmReport> vms;
  if (options.vms) {
    setenv("XENSTORED_PATH", socket->c_str(), 1);  // selects the socket that libxenstore uses
    vms.emplace(context.etcd, context.options.name, options.vm_keys);
  }
  logging::start(logging::Target::kStandardError);
  CopyingHost host(context.signals, std::move(note), vms ? &*vms : nullptr);
  const auto ended = run(writer, context.etcd, host, std::filesystem::path(*socket).parent_path());
  logging::stop();
  return ended ? kExitOk : report(kExitRefused, ended.error());
}

}  // namespace vxs::replication
