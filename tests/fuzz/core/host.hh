// A simulated Xen host: the daemon, its clients, and the model that judges them.
#pragma once

#include <array>
#include <set>

#include "tests/fuzz/core/client.hh"
#include "tests/fuzz/core/daemon_process.hh"

namespace vxs::fuzz {

/// Client 0 is dom0's kernel, and client N is the guest with domid N. Two sockets follow.
inline constexpr DomId kGuests = 4;
inline constexpr unsigned kToolstack = kGuests + 1;
inline constexpr unsigned kClients = kToolstack + 2;

struct HostOptions {
  bool keeps_orphans = false;
  bool has_small_limits = false;  ///< see Conditions
  bool has_unique_ids = false;    ///< recent versions of Xen number their domains
  bool has_handles = true;        ///< with unique IDs: whether the daemon can read the UUIDs
  /// Like Linux, guests signal only if the request ring was empty or the reply ring was full.
  bool has_quiet_guests = false;
};

/// Methods that name a domain do nothing if it is not in a suitable state.
class Host final : private Probe {
 public:
  /// Starts the daemon, with no guests and an empty tree.
  explicit Host(const HostOptions& options);
  ~Host() override;

  [[nodiscard]] Client& client(unsigned index) { return clients_.at(index); }
  [[nodiscard]] const Model& model() const { return model_; }
  [[nodiscard]] DaemonProcess& daemon() { return *processes_.back(); }

  // --- running -----------------------------------------------------------------
  /// Gives the clients and the daemon one turn. Returns whether any of them may have more to do.
  bool iterate();
  /// Iterates until nothing happens without the passing of time. Then checks that no client waits
  /// for the daemon without a reason.
  void settle();
  void pass_time(std::int64_t us);
  /// Ends all faults and slow reading, waits, and checks that the daemon has finished all its work.
  void rest();

  // --- Xen ---------------------------------------------------------------------
  /// Returns false if the domid is in use.
  bool create_domain(DomId domid);
  void destroy_domain(DomId domid);
  void shut_down_domain(DomId domid, std::uint8_t reason);
  /// A soft reset closes the event channel, so the domain must be introduced again.
  void resume_domain(DomId domid, bool is_soft_reset);
  void change_handle(DomId domid);
  [[nodiscard]] std::string uuid(DomId domid);

  // --- clients -----------------------------------------------------------------
  void reconnect_socket(unsigned index);
  /// Calls `send`, makes the socket hang up (see Client), and connects another one.
  void hang_up(unsigned index, int how, const std::function<void()>& send);
  /// Calls `send`, and loses the guest's signal, so that only a scan of the rings finds the
  /// request.
  void lose_signal(DomId domid, const std::function<void()>& send);
  /// Sets the indices of an idle ring.
  void move_indices(DomId domid, std::uint32_t requests, std::uint32_t replies);
  void request_ring_reset(DomId domid);
  /// Adds `delta` to the 32-bit word at `offset` of the ring page.
  void damage_ring(DomId domid, std::size_t offset, std::uint32_t delta);

  // --- faults ------------------------------------------------------------------
  /// Crashes the daemon after it has called the journal, Xen or the observer `calls` more times.
  void crash_later(unsigned calls);
  /// Crashes the daemon when it reaches a crash point, after it has passed it `passes` times. This
  /// has an effect only in a build with VXS_FUZZ.
  void crash_at(std::string_view point, unsigned passes);
  void write_checkpoint();
  /// Writes a checkpoint, corrupts it, and restarts the daemon, which must use the previous one.
  void damage_checkpoint(std::size_t position);
  void cancel_crash() { conditions_.may_crash = false; }
  enum class Exit : std::uint8_t {
    kKill,
    kStop,  ///< together with its supervisor
    kStopAndLoseJournal,
  };
  /// Ends the daemon, calls `meanwhile`, and starts the next one.
  void restart(Exit exit, const std::function<void()>& meanwhile = {});
  /// Restarts the daemon as if work for the guest had crashed it twice, which disables its ring.
  void blame_crashes_on(DomId domid);
  /// The journal accepts `accepted` more records, and rejects the next `rejected`.
  void fail_journal(unsigned accepted, unsigned rejected);
  void fill_journal(std::uint64_t bytes);
  void fail_xen(bool queries, bool mappings);
  void lose_notifications() { machine_.xen.overflows = true; }

 private:
  struct Crash {};
  static inline Host* current_ = nullptr;  ///< for the crash points
  /// What the host knows about a domain's ring, apart from its streams.
  struct Ring {
    bool has_channel = false;
    bool is_blamed = false;  ///< for crashes, so that only an operator can enable it
    bool is_disabled = false;
    bool was_damaged = false;
    bool has_new_status = false;  ///< this iteration has reset or disabled it
    /// The reason for the shutdown that was announced, until the daemon must know that it is over.
    std::optional<std::uint8_t> announced_shutdown;
    bool is_shutdown_recorded = false;
    bool is_shutdown_new = false;  ///< it began after the last announcement
    bool awaits_shutdown_event = false;
  };

  void start_daemon();
  /// `name` is empty for the calls that crash_later() counts.
  void crash_point(std::string_view name = {});
  bool exchange(unsigned index);
  /// Runs one iteration of the daemon, and checks how it treats the ring pages.
  bool run_daemon();
  [[nodiscard]] bool is_waiting(unsigned index) const;
  /// Returns whether the daemon owes the client output or a reset, which it could receive.
  [[nodiscard]] bool is_unserved(unsigned index);
  /// Returns whether a documented rule lets the daemon delay the client's requests.
  [[nodiscard]] bool may_delay(unsigned index);
  /// Returns a client that the daemon should have served without the passing of time.
  [[nodiscard]] std::optional<unsigned> find_late_client();
  void check_ring_status(DomId domid, bool is_notified);
  /// The daemon has had the occasion to ask Xen whether the domain is still shut down.
  void on_shutdown_checked(DomId domid);
  /// Passes time until no client that is reading and writing waits for the daemon.
  void await_replies();
  [[nodiscard]] bool exists(DomId domid) const { return conditions_.boots.contains(domid); }
  [[nodiscard]] protocol::RingPageView page(DomId domid);
  [[nodiscard]] Client* find_client(ConnectionId id);
  void connect_socket(unsigned index);
  /// The daemon may discard the session of a guest that has damaged its ring or is being released.
  [[nodiscard]] bool may_lose_session(DomId domid) const;
  void note_lost_transactions(DomId domid, ConnectionId id);
  void on_state_change(const store::StateRecord& record);
  void on_ring_reset(const store::ConnectionReset& reset, bool is_by_toolstack);

  // Probe
  bool before_record(const store::Record& record) override;
  void after_record(const store::Record& record) override;
  void after_domain_scan() override;
  void request_in(const daemon::Peer& peer, const protocol::Header& header,
                  std::string_view payload) override;
  void reply_queued(const daemon::Peer& peer, bool ok, std::string_view payload) override;
  void message_out(logging::TraceDirection, const daemon::Peer&, const protocol::Header&,
                   std::string_view) override {
    has_sent_ = true;
    crash_point();
  }
  void object_event(bool, std::string_view, const void*) override {}
  void warn(std::string_view message) override { trace("  log: {}", message); }
  void info(std::string_view message) override { warn(message); }
  void error(std::string_view message) override { warn(message); }

  const HostOptions options_;
  Conditions conditions_;
  Model model_{conditions_};
  Machine machine_;
  std::array<Client, kClients> clients_;
  std::array<Ring, kGuests + 1> rings_;
  std::vector<std::unique_ptr<DaemonProcess>> processes_;  ///< only the last one runs
  unsigned last_boot_ = 0;
  unsigned ring_resets_ = 0;
  unsigned calls_until_crash_ = 0;
  std::string_view crash_name_;
  bool is_in_daemon_ = false;  ///< so that a crash can be caught
  bool has_faults_ = false;    ///< of Xen or the journal, since the last rest()
  bool has_lost_journal_ = false;
  bool has_damaged_checkpoint_ = false;
  bool loses_signals_ = false;
  bool has_conflicts_ = false;
  std::int64_t fairness_until_us_ = 0;  ///< the end of the delays that conflicts can cause
  std::array<std::int64_t, kClients> progress_us_{};  ///< when each client last moved a byte
  bool has_crashed_ = false;                          ///< since the last rest()
  bool has_sent_ = false;
  bool has_new_records_ = false;
  unsigned records_to_accept_ = 0;
  unsigned records_to_reject_ = 0;
};

}  // namespace vxs::fuzz
