// Life and death of domains: known, introduced, shut down, gone (conformance B14..B20, F1..F14).
// Handlers, Xen's notifications and a restart change Domains, rings and the tree through this
// class. Each change is recorded before it takes effect, except those of Server::record_fact().
#pragma once

#include <cassert>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string_view>
#include <vector>

#include "daemon/host/logging/rate_limiter.hh"
#include "daemon/server/connection.hh"
#include "daemon/server/domains.hh"
#include "daemon/server/node_index.hh"
#include "daemon/server/rings.hh"
#include "daemon/xen/hypervisor.hh"
#include "protocol/error.hh"
#include "store/state_change.hh"
#include "store/system_state.hh"

#include <tl/expected.hpp>

namespace vxs::daemon {

class Server;

struct LifecycleOptions {
  /// -K: nodes of a dead domain go to the control domain instead of being removed.
  bool keep_orphans = false;
  /// Where the control domain is not the store domain: the port of its ring, unless the ring's page
  /// says it (A23). 0: not known.
  Port control_port = 0;
};

/// One thread. Errors of requests are the wire's; kNospc and kIo say that the journal could not
/// take a record, and then what the record says did not happen.
class Lifecycle {
 public:
  template <class T>
  using Result = tl::expected<T, protocol::Error>;

  /// Without Xen `hypervisor` is nullptr: every ordinary domid is then known, with incarnation 0
  /// (docs/architecture.md, "Domains and rings"). All references outlive this object.
  Lifecycle(Server& server, Domains& domains, Hypervisor* hypervisor, Rings& rings,
            LifecycleOptions options);

  [[nodiscard]] bool with_xen() const noexcept { return hypervisor_ != nullptr; }
  /// Complete.
  [[nodiscard]] const NodeIndex& nodes();
  /// Some of what a restart left undone: call it now and then, until it says true.
  bool build_index();

  // --- requests ----------------------------------------------------------------
  /// Whether Xen is asked if a known domain still is the one it was.
  enum class Check : std::uint8_t { kNo, kYes };
  /// The domain, made and recorded if Xen knows it and we do not (F1). Errors: kNoent if it does
  /// not exist.
  [[nodiscard]] Result<const Domain*> know(DomId domid, Check check);
  /// The incarnation a permission entry set now is about (B8.4); kNoent: there is no such domain.
  [[nodiscard]] Result<Incarnation> life_of(DomId domid, Check check);
  /// B14, F2, F3, F5. Errors: kInval when there is no such domain, page or port; kNospc also when
  /// no connection slot or event channel is free.
  [[nodiscard]] Result<void> introduce(DomId domid, std::uint64_t gfn, Port remote_port);
  /// B15, F6. REQUIRES: not permanent. Error: kNoent if it is not introduced.
  [[nodiscard]] Result<void> release(DomId domid);
  /// B15, F13. Error: kNoent if it is not introduced.
  [[nodiscard]] Result<void> resume(DomId domid);
  /// B16, F11. Errors: kNoent if one is not introduced; kInval if one is permanent or without ring.
  [[nodiscard]] Result<void> set_target(DomId domid, DomId target);
  /// B20, without the checks of the request.
  [[nodiscard]] Result<void> set_features(DomId domid, std::uint32_t features);
  /// B22; without a domid: the global value.
  [[nodiscard]] Result<void> set_quota(std::optional<DomId> domid, config::Quota quota,
                                       std::uint32_t value);
  /// The configuration was read again and has another value: Domains::configure().
  [[nodiscard]] Result<void> configure_quota(config::Quota quota, std::uint32_t value);
  /// -K, from now on.
  void keep_orphans(bool keep) noexcept { options_.keep_orphans = keep; }

  // --- rings and Xen -----------------------------------------------------------
  /// Compares the known domains with `now`, Xen's list of all, by ascending domid (F7..F10).
  void scan(std::span<const DomainInfo> now);
  /// The same after asking Xen; an answer that does not come is asked for again.
  void scan_now();
  /// Records the handles that have changed. Xen does not signal such a change, and after a full
  /// restart the recorded handle is all that identifies a domain.
  void refresh_handles();
  /// Calls refresh_handles() every few seconds. Call it from a timer that runs anyway.
  void refresh_handles_if_due();
  /// Whether dead domains are left that clean_up_some() can go on with.
  [[nodiscard]] bool cleans_up() const noexcept { return cleans_up_; }
  /// Cleans up after dead domains, some hundred nodes at a time. In each pass of the loop while
  /// cleans_up().
  void clean_up_some();
  /// Tries again what the journal or Xen refused. Cheap when nothing waits.
  void retry();

  // --- restarts ----------------------------------------------------------------
  /// Attaches the store domain's own ring; an errno where that cannot be done now. Called until it
  /// can, as long as this object lives.
  using AttachOwn = std::function<HypervisorResult<Port>()>;
  /// Call it once, at start. Serves the store domain's own ring and, in a split store, the control
  /// domain's, because these are never introduced. Then serves the rings of all domains that are
  /// still the same, with the watches they had. A running domain that is not in the state becomes
  /// known again if the tree names its handle. Without Xen: quotas and features only.
  void recover(std::span<const DomainInfo> now, const AttachOwn& attach_own);
  /// Unbinds the inherited event channels that are no longer needed. A ring that waits to be
  /// attached keeps its channel, as proof of its domain's identity.
  void drop_unclaimed_channels() { hypervisor_->drop_unclaimed(unattached_); }
  /// Cleans up after the domains that recover() found gone, and removes the nodes of unknown
  /// domains, with a line in the log for each. Call it before the first request, and after all
  /// connections were resumed, so that they get the events.
  void clean_up_dead_domains();
  /// Running domains whose rings could not be attached since the restart.
  [[nodiscard]] const std::set<DomId>& unattached() const noexcept { return unattached_; }

  // --- the Server's side -------------------------------------------------------
  /// The head got a commit. REQUIRES: with Xen; else nobody dies whose nodes are to be found.
  void committed(std::span<const store::Change> changes) {
    assert(with_xen());
    nodes_.apply(changes);
  }

 private:
  /// Records a change and carries it out. The request being handled, if there is one, is done with
  /// it.
  [[nodiscard]] Result<void> record(const store::StateChange& change);
  /// The same for a change after which the request still has to be done.
  [[nodiscard]] Result<void> record_step(const store::StateChange& change);
  [[nodiscard]] Result<const Domain*> make(const DomainInfo& info);
  /// Kinds of log lines that a client can cause without end, for example by naming any domain in
  /// permissions. One line of each kind is written in ten seconds, for all domains together.
  enum class Repeated : std::uint8_t { kNoAnswer, kNoList, kNoXen };
  void warn(Repeated kind, std::string_view sentence);
  /// Returns whether the live domain `info` is the known domain with that domid. Records a changed
  /// handle if it is, and logs the reason if it is not.
  [[nodiscard]] bool confirm_identity(const DomainInfo& info);
  /// The decision of confirm_identity(), without its effects.
  enum class Identity : std::uint8_t { kSame, kOtherUniqueId, kOtherRing, kOtherHandle };
  [[nodiscard]] Identity identify(const Domain& domain, const DomainInfo& info);
  /// Records the handle, and a unique id that the state lacks, if either is new.
  void record_identity(const Domain& domain, const DomainInfo& info);

  /// Records a shutdown and fires "@releaseDomain/<domid>". The caller fires the bare event if this
  /// returns true.
  [[nodiscard]] bool announce_shutdown(const DomainInfo& info);
  /// The state of a domain, compared with the last shutdown that was announced.
  struct SinceShutdown {
    bool still_down = false;               ///< shut down, for the same reason
    std::optional<DomainInfo> down_again;  ///< shut down for another reason, so it ran in between
  };
  [[nodiscard]] SinceShutdown since_shutdown(DomId domid);
  /// Records that the announced shutdown has ended, and announces the next one if there is one.
  [[nodiscard]] Result<void> end_shutdown(DomId domid, const SinceShutdown& since,
                                          bool completes_request);
  /// Returns whether a second INTRODUCE of a domain that has resumed only ends a cancelled suspend.
  [[nodiscard]] bool cancels_suspend(DomId domid, Port remote_port);

  /// The connection of a domain's ring; nullptr: it is not introduced, or was dead at the restart.
  /// The ring may be unattached (Connection::unattached).
  [[nodiscard]] Connection* connection_of(const Domain& domain) const;
  [[nodiscard]] Result<void> introduce_again(DomId domid, std::uint64_t gfn, Port remote_port);
  [[nodiscard]] Result<void> introduce_waiting(DomId domid, std::uint64_t gfn, Port remote_port);
  /// Returns the connection of an introduced domain. Creates it, with its watches, if necessary.
  Connection& open_connection(DomId domid, Rings::Begin begin);
  /// Serves the attached ring of an introduced domain.
  void connect(DomId domid, Rings::Begin begin);
  /// Queues the events of a domain whose ring cannot be attached yet. May be called repeatedly.
  void keep_waiting(DomId domid);
  enum class Reattached : std::uint8_t { kYes, kNotYet, kDomainGone };
  /// Checks the identity of an introduced domain, and resumes its ring.
  [[nodiscard]] Reattached reattach(DomId domid);
  /// Serves the ring of an introduced domain again, now or as soon as it can be attached. Returns
  /// false if the domain is gone.
  [[nodiscard]] bool serve_again(DomId domid);
  /// Attaches what could not be attached before.
  void attach_waiting();
  /// One of them. False: it still cannot be attached, or the domain is gone.
  [[nodiscard]] bool attach_again(DomId domid);
  /// Gives the connection of a stub domain the rights of its target.
  void apply_target(DomId domid);
  /// The limits of its account are those of the state.
  void apply_quotas(DomId domid);

  /// The end of a life: nodes, permissions, targets, record, ring, event (F9). If the journal
  /// refuses, what is not done stays to be done.
  [[nodiscard]] Result<void> destroy(DomId domid, std::string_view how,
                                     bool completes_request = false);
  /// Treats the domain as dead even if the journal has no record of that yet. The domain is no
  /// longer served, and clean_up_some() does the rest.
  void die(DomId domid);
  /// Removes the nodes of `domid` and takes it out of all lists: of nodes that it did not own, of
  /// `most` at once. Returns whether that was all.
  [[nodiscard]] Result<bool> clean_nodes(DomId domid, std::string_view how,
                                         std::size_t most = ~std::size_t{0});
  /// Removes the nodes of owners that neither the state nor know_again() knows, with a line in the
  /// log for each.
  void clean_up_unknown_domains();
  /// The event "@name", or "@name/<domid>" (D18).
  void fire(std::string_view name, std::optional<DomId> domid = {});

  /// Domains that run and are not in the state, since the journal was lost or a daemon without Xen
  /// forgot them: each keeps its nodes if they show that it is their owner, and its ring is served.
  void know_again(std::span<const DomainInfo> now);
  /// A domain that is served always: its ring goes on where it was, or as soon as it can be
  /// attached. `cannot` says what it means that it has none.
  void recover_served(DomId domid, std::string_view cannot);
  /// Its ring is attached.
  void connect_served(DomId domid, Port port);
  [[nodiscard]] HypervisorResult<Port> attach_control();

  Server& server_;
  Domains& domains_;
  Hypervisor* hypervisor_;
  Rings& rings_;
  LifecycleOptions options_;
  NodeIndex nodes_;
  std::set<DomId> dead_;  ///< to be cleaned up after, as soon as the journal can take it
  bool cleans_up_ = false;
  /// The reason of each domain's last announced shutdown, until the next RESUME or INTRODUCE.
  std::map<DomId, std::uint8_t> shutdown_reasons_;
  std::set<DomId> unattached_;  ///< alive, but their rings could not be attached at the restart
  std::map<DomId, AttachOwn> attach_served_;  ///< of domains that are never introduced
  std::int64_t attach_due_us_ = 0;
  logging::RateLimiter limiter_;  ///< of warn()
  bool scan_due_ = false;         ///< what Xen said last was not all carried out
  /// Every VIRQ_DOM_EXC that was handled so far has been followed by a complete scan().
  bool scanned_ = false;
  std::int64_t handles_due_us_ = 0;
  bool unknown_domains_due_ =
      false;  ///< the journal did not take all of clean_up_unknown_domains()
};

}  // namespace vxs::daemon
