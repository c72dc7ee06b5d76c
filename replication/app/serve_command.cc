// `vxenstored-replicate serve`: serves an HA store while this host is the leader, and stands by
// otherwise.
#include <fmt/format.h>
#include <spdlog/spdlog.h>

#include <poll.h>

#include <algorithm>
#include <csignal>
#include <filesystem>

#include "daemon/host/logging/log.hh"
#include "daemon/host/process/directories.hh"
#include "replication/app/commands.hh"
#include "replication/app/driver.hh"
#include "replication/app/grant_socket.hh"
#include "replication/app/shared_store.hh"
#include "replication/app/writer_note.hh"

namespace vxs::replication {
namespace {

/// Time allowed for the daemon to exit after SIGTERM or after its lease socket is closed.
constexpr Time kEndPatience = std::chrono::seconds(10);
constexpr Time kAfterFailure = std::chrono::minutes(1);
constexpr Time kBetweenNotes = std::chrono::seconds(1);
/// This host resigns after the supervisor has exited this many times in quick succession.
constexpr int kTries = 3;

class ServingHost final : public Host {
 public:
  ServingHost(const Context& context, const ServeOptions& options, WriterNote note)
      : context_(context),
        options_(options),
        directories_{options.run_dir, options.state_dir},
        note_(std::move(note)) {}

  void attend(Writer& writer, Time until) override {
    remember(writer.newest());
    if (writer.is_serving() && !is_ending_) serve(writer);
    std::vector<int> watched{context_.signals.fd()};
    if (socket_) {
      socket_->send(writer.grant());
      const auto more = socket_->descriptors();
      watched.insert(watched.end(), more.begin(), more.end());
    }
    if (supervisor_) watched.push_back(supervisor_->fd());
    wait_for(watched, std::min(until, give_up_at_));
    if (context_.signals.take()) begin_to_end(writer);
    if (socket_ && socket_->hear()) writer.wake();
    // A daemon that has just connected sends nothing until it has received a lease.
    if (socket_) socket_->send(writer.grant());
    if (supervisor_) look_after_supervisor(writer);
    if (now() >= give_up_at_) {
      end_daemon();
      writer.abandon();
    }
  }

  bool fence(const WriterKey& silent) override {
    spdlog::warn("leader {} of store '{}' has sent no heartbeat for {} ms; starting failover",
                 silent.host, options_.store, options_.ttl.count());
    if (options_.fence.empty()) return true;
    std::string command = options_.fence;
    for (std::size_t at = 0; (at = command.find("{host}", at)) != std::string::npos;) {
      command.replace(at, 6, silent.host);
      at += silent.host.size();
    }
    spdlog::info("running fence command: {}", command);
    Program program({.arguments = {"/bin/sh", "-c", command}});
    // A termination signal interrupts the wait, and the command is then killed. The signal stays
    // pending for process_events().
    std::vector<pollfd> ends{{.fd = program.fd(), .events = POLLIN, .revents = 0},
                             {.fd = context_.signals.fd(), .events = POLLIN, .revents = 0}};
    while (::poll(ends.data(), ends.size(), -1) < 0) {
    }
    const auto status = program.wait(std::chrono::milliseconds(0));
    if (status && *status != 0) {
      spdlog::error(
          "fence command exited with status {}; failover is postponed until a retry succeeds",
          *status);
    }
    return status == 0;
  }

  tl::expected<void, std::string> install() override {
    if (const auto ended = wait_for_daemon_to_end(directories_, kEndPatience); !ended) return ended;
    return install_journal(directories_);
  }

  void stop() override { end_daemon(); }

  /// Returns an error if the daemon could not serve the store.
  [[nodiscard]] const tl::expected<void, std::string>& outcome() const noexcept { return outcome_; }

 private:
  /// Saves the newest leader key, even on a standby host, so that a rollback of etcd can be
  /// detected.
  void remember(const WriterKey& key) {
    if (key.epoch > waits_for_ && key.host != context_.options.name) {
      spdlog::info("{} is the leader of store '{}' (term {}); standing by", key.host,
                   options_.store, key.epoch);
    }
    waits_for_ = std::max(waits_for_, key.epoch);
    if ((key.epoch == seen_.epoch && key.seq == seen_.seq) || now() < remember_at_) return;
    if (write_writer_key(directories_.seen(), key)) seen_ = key;
    remember_at_ = now() + kBetweenNotes;
  }

  void serve(Writer& writer) {
    note_.keep(writer.key());
    if (supervisor_) return;
    if (const auto started = start(); !started) return fail(writer, started.error());
    spdlog::info("serving store '{}' on {}/socket as leader (term {})", options_.store,
                 options_.run_dir, writer.key().epoch);
  }

  tl::expected<void, std::string> start() {
    if (const auto ended = wait_for_daemon_to_end(directories_, kEndPatience); !ended) return ended;
    auto socket = GrantSocket::listen(options_.run_dir);
    if (!socket) return tl::unexpected(socket.error());
    socket_ = *std::move(socket);
    // --on-reboot overrides the configuration file, whose setting is for the host's own store. The
    // supervisor may outlive this process: it and its daemon exit when the lease socket is closed.
    Command command{.arguments = {"vxenstored-supervise", "--", "vxenstored", "--no-fork",
                                  "--durability", "quorum", "--xen", "off", "--on-reboot",
                                  "restore", "--pid-file", options_.run_dir + "/pid", "--state-dir",
                                  options_.state_dir, "--journal-dir", directories_.journal()},
                    .environment = {{"XENSTORED_RUNDIR", options_.run_dir},
                                    {"XENSTORED_PATH", options_.run_dir + "/socket"}},
                    .outlives_us = true};
    if (std::filesystem::exists(context_.options.config)) {
      command.arguments.insert(command.arguments.end(), {"--config", context_.options.config});
    }
    supervisor_.emplace(command);
    started_at_ = now();
    return {};
  }

  void look_after_supervisor(Writer& writer) {
    const auto status = supervisor_->wait(std::chrono::milliseconds(0));
    if (!status) return;
    supervisor_.reset();
    socket_.reset();  // makes a daemon that outlived its supervisor exit too
    if (is_ending_) return writer.resign();
    if (now() - started_at_ > kEndPatience) tries_ = 0;
    spdlog::error("vxenstored-supervise exited with status {}", *status);
    if (++tries_ >= kTries) fail(writer, "vxenstored keeps exiting (see the errors above)");
  }

  void begin_to_end(Writer& writer) {
    spdlog::info("shutting down");
    is_ending_ = true;
    give_up_at_ = std::min(give_up_at_, now() + kEndPatience);
    if (supervisor_) {
      if (!socket_->has_daemon()) return end_daemon(), writer.resign();
      // Keep replicating, because the daemon's last replies wait for their records.
      supervisor_->signal(SIGTERM);
    } else {
      writer.resign();
    }
  }

  /// Stops the daemon and resigns, so that another host can try to serve the store.
  void fail(Writer& writer, const std::string& why) {
    outcome_ = tl::unexpected(why);
    is_ending_ = true;
    give_up_at_ = now() + kEndPatience;
    end_daemon();
    writer.resign();
  }

  void end_daemon() {
    socket_.reset();
    if (supervisor_)
      (void)supervisor_->wait(std::chrono::duration_cast<std::chrono::milliseconds>(kEndPatience));
    supervisor_.reset();
  }

  const Context& context_;
  const ServeOptions& options_;
  const SharedDirectories directories_;
  WriterNote note_;
  std::optional<GrantSocket> socket_;
  std::optional<Program> supervisor_;
  Time started_at_{}, give_up_at_ = Time::max();
  int tries_ = 0;
  bool is_ending_ = false;
  tl::expected<void, std::string> outcome_;
  WriterKey seen_;  ///< the key that was last saved
  Time remember_at_ = Time::min();
  std::uint64_t waits_for_ = 0;  ///< the highest term handled by record_leader()
};

}  // namespace

int run(Context& context, const ServeOptions& options) {
  if (const auto made = process::make_directory(options.run_dir, 0755); !made) {
    return report(kExitUnusable, made.error().text);
  }
  const SharedDirectories directories{options.run_dir, options.state_dir};
  if (const auto made = process::make_directory(options.state_dir, process::kPrivateDirectory);
      !made) {
    return report(kExitUnusable, made.error().text);
  }
  auto note = WriterNote::open(directories.journal());
  if (!note) return report(kExitUnusable, note.error());
  const auto env = store::make_posix_env();
  const auto seq = last_seq(*env, directories.journal());
  if (!seq) return report(kExitUnusable, seq.error().what);
  Writer writer(*env, {.store = options.store,
                       .host = context.options.name,
                       .id = fmt::format("{:016x}", env->random_bits()),
                       .role = WriterOptions::Role::kServe,
                       .ttl = options.ttl,
                       .interval = options.ttl / 6,
                       .journal_dir = directories.journal(),
                       .last = note->last(),
                       .seen = read_writer_key(directories.seen()),
                       .local_seq = *seq,
                       .take_over = options.take_over});
  logging::start(logging::Target::kStandardError);
  ServingHost host(context, options, *std::move(note));
  const auto ended = run(writer, context.etcd, host, options.run_dir);
  logging::stop();
  if (!ended) return report(kExitRefused, ended.error());
  if (host.outcome()) return kExitOk;
  // Let other hosts try first. An immediate restart by the service manager would only repeat the
  // same errors.
  report(kExitUnusable,
         host.outcome().error() + "; resigning, and waiting 1 minute before exiting");
  wait_for({context.signals.fd()}, now() + kAfterFailure);
  return kExitUnusable;
}

}  // namespace vxs::replication
