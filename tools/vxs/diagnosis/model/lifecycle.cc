#include "tools/vxs/diagnosis/model/lifecycle.hh"

#include <fmt/format.h>

#include <algorithm>
#include <limits>
#include <ranges>

#include "protocol/path.hh"
#include "store/base/numbers.hh"
#include "store/base/text.hh"
#include "store/xen/device.hh"
#include "store/xen/paths.hh"
#include "tools/vxs/context/suggested_command.hh"
#include "tools/vxs/diagnosis/model/node_role.hh"
#include "tools/vxs/diagnosis/model/timeouts.hh"

namespace vxs::diagnosis {
namespace {

constexpr std::size_t kMaxAttachments = 512;
constexpr std::size_t kMaxRequests = 16;
constexpr std::size_t kMaxRefusalsPerDomain = 512;
constexpr std::size_t kMaxVmSteps = 64;

template <typename T>
void append_bounded(std::vector<T>& items, T item, std::size_t limit) {
  if (items.size() == limit) items.erase(items.begin());
  items.push_back(std::move(item));
}

void append_refusal(std::vector<RefusedRequest>& refusals, RefusedRequest refusal) {
  const auto domid_of = [](const RefusedRequest& other) { return other.stamp.actor.domid; };
  const DomId domid = domid_of(refusal);
  if (static_cast<std::size_t>(std::ranges::count(refusals, domid, domid_of)) ==
      kMaxRefusalsPerDomain)
    refusals.erase(std::ranges::find(refusals, domid, domid_of));
  refusals.push_back(std::move(refusal));
}

void keep_first(std::optional<Stamp>& first, const Stamp& stamp) {
  if (!first) first = stamp;
}

class Replayer {
 public:
  explicit Replayer(const InstanceHistory& history)
      : domain_path_(xen::domain_path(history.domid)) {
    vm_.domid = history.domid;
    vm_.incarnation = history.incarnation;
    vm_.domain_labels = history.domain_labels;
    vm_.anchors = history.anchors;
    vm_.previous_run = history.previous_run;
    vm_.short_runs = history.short_runs;
    vm_.shared_disks = history.shared_disks;
    vm_.duplicates = history.duplicates;
    vm_.seems_restored = vm_.previous_run && vm_.previous_run->is_saved && !history.is_partial;
    vm_.until_us = history.until_us;
    vm_.has_times = history.has_times;
    vm_.has_shutdown_events = history.has_shutdown_events;
    vm_.is_partial = history.is_partial;
    vm_.is_filtered = history.is_filtered;
    vm_.scope = history.scope;
    vm_.has_expired_start = history.has_expired_start;
    vm_.created_at = history.records.front().stamp;
    const std::string& creator = vm_.created_at.actor.name;
    if (creator.starts_with("xenopsd")) vm_.toolstack = Lifecycle::Toolstack::kXenopsd;
    if (creator.starts_with("libvirtd") || creator.starts_with("virtxend"))
      vm_.toolstack = Lifecycle::Toolstack::kLibvirt;
    add_step(vm_.created_at, "domain", "created");
  }

  void apply(const Record& record) {
    const Stamp& stamp = record.stamp;
    if (record.gap_since_us && !vm_.ended_at)
      vm_.gaps.push_back({*record.gap_since_us, stamp, record.has_expired});
    if (record.is_host_reboot) {
      if (!vm_.ended_at) vm_.ended_by_host_reboot = true;
      end(stamp, "host reboot");
      is_released_by_reboot_ = !released_at_;
      keep_first(released_at_, stamp);
      return;
    }
    if (record.is_lossy && !vm_.ended_at) vm_.is_partial = vm_.is_filtered = true;
    if (!record.domain_event.empty()) {
      apply_event(record.domain_event, stamp);
      return;
    }
    if (is_guest(stamp)) mark_guest_started(stamp);
    removed_backends_.clear();
    for (const NodeChange& change : record.changes) apply_change(change, stamp);
    if (record.identity) apply_identity(*record.identity, stamp);
  }

  Lifecycle finish() && {
    if (!has_type_) vm_.is_hvm = has_hvmloader_;
    std::erase_if(vm_.devices, [](const DeviceRecord& device) { return device.steps.empty(); });
    if (vm_.boot_loader_at) vm_.seems_restored = false;
    // A filter can hide the removal of the mark, and a snapshot does not show its age.
    if (vm_.start_marked_at &&
        (vm_.is_filtered || (vm_.start_marked_at->is_inferred && vm_.guest_started_at)))
      vm_.start_marked_at.reset();
    for (DeviceRecord& device : vm_.devices)
      device.has_udev_script = vm_.toolstack == Lifecycle::Toolstack::kXenopsd;
    find_teardown();
    infer_running_device_model();
    find_cutoff();
    require_release();
    return std::move(vm_);
  }

 private:
  using Kind = NodeRole::Kind;

  [[nodiscard]] bool is_guest(const Stamp& stamp) const {
    return vm_.domid != 0 && stamp.actor.domid == vm_.domid && !stamp.is_inferred;
  }

  void add_step(const Stamp& stamp, std::string_view subject, std::string text,
                bool is_error = false) {
    append_bounded(vm_.steps, {stamp, subject, std::move(text), is_error}, kMaxVmSteps);
  }

  /// Records a milestone, unless it has been reached already.
  void reach(std::optional<Stamp>& milestone, const Stamp& stamp, std::string_view subject,
             std::string text) {
    if (milestone) return;
    milestone = stamp;
    add_step(stamp, subject, std::move(text));
  }

  void mark_guest_started(const Stamp& stamp) {
    reach(vm_.guest_started_at, stamp, "guest", "running");
  }

  void end(const Stamp& stamp, std::string text) {
    reach(vm_.ended_at, stamp, "domain", std::move(text));
  }

  // Domain events.

  void apply_event(std::string_view text, const Stamp& stamp) {
    const auto event = store::DomainEvent::parse(text);
    if (auto refusal = store::parse_refusal(text)) {
      if (is_guest(stamp)) mark_guest_started(stamp);
      if (refusal->is_omission()) {
        if (!vm_.ended_at || is_guest(stamp)) vm_.omitted_refusals += refusal->count;
        append_refusal(vm_.omissions, {*std::move(refusal), stamp});
      } else if (refusal->is_denial() || !refusal->quota.empty()) {
        append_refusal(vm_.refusals, {*std::move(refusal), stamp});
      }
    } else if (stamp.actor.domid != vm_.domid) {
      apply_event_of_other_domain(event, stamp);
    } else if (event.op == store::Op::kIntroduced) {
      is_introduced_ = true;
      reach(vm_.built_at, stamp, "domain", "built");
    } else if (event.op == store::Op::kReleased) {
      keep_first(released_at_, stamp);
      end(stamp, "destroyed");
    } else if (event.op == store::Op::kResumed) {
      vm_.shut_down_at.reset();
      vm_.shutdown_reason.reset();
      vm_.shutdown_word.clear();
      if (ControlRequest* const request = open_request()) request->resumed_at = stamp;
      add_step(stamp, "guest", "resumed");
    } else if (event.op == store::Op::kShutdown && !vm_.shut_down_at && !vm_.ended_at) {
      vm_.shut_down_at = stamp;
      vm_.shutdown_reason = store::kShutdownReasons.parse(event.detail);
      vm_.shutdown_word = event.detail;
      const bool lacks_reason = vm_.shutdown_reason == ShutdownReason::kNotReported;
      vm_.is_crash_inferred = lacks_reason && looks_like_crash();
      if (ControlRequest* const request = open_request()) request->shut_down_at = stamp;
      add_step(stamp, "guest", lacks_reason ? "stopped" : vm_.shutdown_word, vm_.has_crashed());
    }
  }

  /// A guest with PV drivers connects its devices, and closes them before it shuts down.
  [[nodiscard]] bool looks_like_crash() {
    const ControlRequest* const request = open_request();
    if (request != nullptr && (request->acknowledged_at || request->command == "suspend"))
      return false;
    bool is_in_use = false;
    for (const DeviceRecord& device : vm_.devices) {
      if (device.state.is_detaching) continue;
      if (is_closing(device.state.frontend)) return false;
      is_in_use =
          is_in_use || is_active(device.state.frontend) || (!vm_.is_hvm && device.is_linked);
    }
    return is_in_use;
  }

  void apply_event_of_other_domain(const store::DomainEvent& event, const Stamp& stamp) {
    const DomId domid = stamp.actor.domid;
    // A stub domain is never restarted, so this is an unrelated guest with its domid.
    if (event.op == store::Op::kIntroduced && domid == vm_.device_model.domid &&
        vm_.device_model.running_at)
      return;
    if (event.op == store::Op::kResumed || event.op == store::Op::kIntroduced) {
      vm_.lost_domains.erase(domid);
    } else if (event.op == store::Op::kReleased) {
      vm_.lost_domains.try_emplace(domid, DomainLoss{stamp}).first->second.is_alive = false;
    } else if (event.op == store::Op::kShutdown) {
      vm_.lost_domains.try_emplace(domid,
                                   DomainLoss{stamp, store::kShutdownReasons.parse(event.detail)});
    }
  }

  // Nodes of the VM.

  void apply_change(const NodeChange& change, const Stamp& stamp) {
    const NodeRole role = classify_node(change.path);
    if (change.kind == store::ChangeKind::kRemove) {
      apply_removal(role, change.path, stamp);
      return;
    }
    if (role.domid != vm_.domid || role.kind == Kind::kAncestor) return;
    if (!role.device_id.empty()) {
      apply_device_change(role, change, stamp);
    } else if (change.kind == store::ChangeKind::kSetPerms) {
      if (role.key == "control/shutdown") vm_.shutdown_permissions = {change.permissions, stamp};
    } else if (role.kind == Kind::kDomain) {
      apply_domain_node(role.key, change.value, stamp);
    } else if (role.kind == Kind::kDomainType) {
      vm_.has_libxl_type = true;
      set_type(change.value);
    } else if (role.kind == Kind::kGuestAgent) {
      if (is_guest(stamp)) vm_.guest_agent_at = stamp;
    } else if (role.host_domid == vm_.device_model.domid) {
      reach(vm_.device_model.started_at, stamp, "QEMU", "started");
      if (change.value == "running") reach(vm_.device_model.running_at, stamp, "QEMU", "running");
    }
  }

  void set_type(std::string_view type) {
    has_type_ = true;
    vm_.is_hvm = type == "hvm" || type == "HVM";
  }

  void apply_domain_node(std::string_view key, const std::string& value, const Stamp& stamp) {
    if (key == "control/shutdown") {
      apply_control(value, stamp);
    } else if (key == "control/feature-poweroff") {
      if (value == "1") vm_.seems_restored = false;  // Linux writes this only when it boots.
      vm_.has_guest_kernel = value == "1";
      if (stamp.is_inferred && value == "1") mark_guest_started(stamp);
    } else if (key == "name") {
      apply_name(value, stamp);
    } else if (key == "domid") {
      reach(vm_.built_at, stamp, "domain", "built");
    } else if (key == "console/ring-ref") {
      reach(vm_.console_added_at, stamp, "console", "added");
    } else if (key == "console/tty") {
      vm_.awaits_console = value.empty();
      if (!vm_.built_at && !value.empty() && !stamp.is_inferred)
        reach(vm_.boot_loader_at, stamp, "domain", "boot loader");
    } else if (key == "action-request" && !is_guest(stamp)) {
      apply_action_request(stamp);
    } else if (key == "domain-type") {
      vm_.toolstack = Lifecycle::Toolstack::kXenopsd;
      set_type(value);
    } else if (key == "hvmloader") {
      has_hvmloader_ = true;
    } else if (key == "image/device-model-domid" && !is_guest(stamp)) {
      vm_.device_model.domid = parse_integer<DomId>(value).value_or(0);
      reach(vm_.device_model.started_at, stamp, "QEMU", "started");
    }
  }

  void apply_action_request(const Stamp& stamp) {
    vm_.toolstack = Lifecycle::Toolstack::kXenopsd;
    // A boundary can fall between the creation of the domain path and this write.
    const bool is_new = vm_.created_at.is_inferred || vm_.is_partial
                            ? !vm_.built_at && !vm_.name.empty()
                            : vm_.devices.empty();
    if (!vm_.start_completed_at && !vm_.guest_started_at && (is_new || stamp.is_inferred)) {
      keep_first(vm_.start_marked_at, stamp);
    } else {
      keep_first(vm_.action_requested_at, stamp);
    }
  }

  void apply_name(const std::string& name, const Stamp& stamp) {
    const Migration side = migration_of_name(name);
    if (side != migration_of_name(vm_.name)) set_migration(side, stamp);
    if (vm_.first_name.empty()) vm_.first_name = name;
    vm_.name = name;
  }

  void apply_identity(const Identity& identity, const Stamp& stamp) {
    if (!identity.uuid.empty()) vm_.uuid = identity.uuid;
    if (identity.migration != identity_migration_) set_migration(identity.migration, stamp);
    identity_migration_ = identity.migration;
  }

  void set_migration(Migration side, const Stamp& stamp) {
    if (vm_.awaits_migration) reach(vm_.migrated_in_at, stamp, "domain", "migrated in");
    vm_.awaits_migration = side == Migration::kIncoming;
    // The source takes its name back if the destination fails at the last moment.
    vm_.migrated_out_at.reset();
    if (side == Migration::kOutgoing) reach(vm_.migrated_out_at, stamp, "domain", "migrated out");
  }

  [[nodiscard]] ControlRequest* open_request() {
    if (vm_.requests.empty()) return nullptr;
    ControlRequest& last = vm_.requests.back();
    return last.withdrawn_at || last.resumed_at ? nullptr : &last;
  }

  void apply_control(const std::string& command, const Stamp& stamp) {
    ControlRequest* const request = open_request();
    const bool is_pending = request != nullptr && !request->acknowledged_at;
    if (!command.empty()) {
      // A guest can write this node too. A repeated request continues the same wait.
      if (is_guest(stamp) || (is_pending && request->command == command)) return;
      append_bounded(vm_.requests, {command, stamp}, kMaxRequests);
      add_step(stamp, "request", command);
    } else if (is_pending && (is_guest(stamp) || stamp.is_inferred)) {
      reach(request->acknowledged_at, stamp, "request", "acknowledged");
    } else if (is_pending) {
      reach(request->withdrawn_at, stamp, "request", "withdrawn");
    }
  }

  void apply_removal(const NodeRole& role, const std::string& path, const Stamp& stamp) {
    if (role.kind == Kind::kBackend && role.key.empty()) removed_backends_.push_back(path);
    if (role.kind == Kind::kDomain && role.domid != vm_.domid && role.key.empty())
      vm_.lost_domains.try_emplace(role.host_domid,
                                   DomainLoss{.at = stamp, .is_alive = expects_release()});
    if (role.kind == Kind::kDomain && role.domid == vm_.domid) {
      if (role.key == "control/shutdown") {
        apply_control("", stamp);
        vm_.shutdown_permissions = {};
      }
      if (role.key == "action-request" && !is_guest(stamp) &&
          (vm_.start_marked_at || !vm_.guest_started_at))
        reach(vm_.start_completed_at, stamp, "domain", "set up");
      if (role.key == "console" && vm_.console_added_at && !is_guest(stamp))
        keep_first(vm_.teardown_at, stamp);
    }
    if (protocol::is_within(domain_path_, path)) {
      keep_first(vm_.removed_at, stamp);
      if (stamp.actor.is_daemon) keep_first(released_at_, stamp);  // The domid was reused.
      end(stamp, "destroyed");
    }
    for (DeviceRecord& device : vm_.devices) {
      if (!device.state.is_removed()) remove_endpoints(device, path, stamp);
    }
  }

  // Devices.

  void remove_endpoints(DeviceRecord& device, std::string_view path, const Stamp& stamp) const {
    const auto frontend = xen::frontend_path(vm_.domid, device.device_class, device.id);
    if (is_guest(stamp) && protocol::is_within(frontend + "/state", path)) {
      device.invalidate_frontend(stamp);
    } else if (protocol::is_within(frontend, path)) {
      device.remove_endpoint(Component::kFrontend, stamp);
    }
    if (protocol::is_within(backend_path(device), path))
      device.remove_endpoint(Component::kBackend, stamp);
    if (path.ends_with("/hotplug-status") && protocol::is_within(path, backend_path(device)))
      device.remove_hotplug_status(stamp);
  }

  [[nodiscard]] std::string backend_path(const DeviceRecord& device) const {
    return xen::backend_path(device.backend_domid, device.backend_class, vm_.domid, device.id);
  }

  void apply_device_change(const NodeRole& role, const NodeChange& change, const Stamp& stamp) {
    // The primary console has no handshake. libxl closes it only when it destroys the domain.
    if (role.device_class == "console" && role.device_id == "0") {
      if (role.host_domid == 0 && role.key == "online" && change.value == "0")
        keep_first(vm_.teardown_at, stamp);
      return;
    }
    DeviceRecord* const device = device_for(role, change, stamp);
    if (device == nullptr) return;
    if (role.kind == Kind::kFrontend && role.key == "backend") link(*device, change.value, stamp);
    const bool is_backend = role.kind == Kind::kBackend || role.kind == Kind::kBackendError;
    // An excerpt may show only the backend.
    if (is_backend && vm_.is_partial && !device->is_linked &&
        device->state.backend == Xenbus::kAbsent)
      device->backend_domid = role.host_domid;
    // Any guest can write such nodes below its own domain path.
    if (is_backend && role.host_domid != device->backend_domid) return;
    if (role.kind == Kind::kBackend) {
      device->backend_class = role.device_class;
      if (role.key == "state") detect_orphan(*device, change, stamp);
    }
    device->apply(role, change, stamp);
    if (is_active(device->state.frontend) || device->lacks_frontend_steps(device->state))
      mark_guest_started(stamp);
  }

  /// Returns the attachment that a change belongs to, or null. Starts a new one if necessary.
  DeviceRecord* device_for(const NodeRole& role, const NodeChange& change, const Stamp& stamp) {
    const std::string_view device_class = xen::frontend_class(role.device_class);
    const auto found = std::ranges::find_if(
        vm_.devices.rbegin(), vm_.devices.rend(), [&](const DeviceRecord& device) {
          return device.device_class == device_class && device.id == role.device_id;
        });
    // Only the toolstack creates devices. A late script may recreate a backend directory.
    const bool is_frontend = role.kind == Kind::kFrontend && !is_guest(stamp);
    const bool is_first_backend = role.kind == Kind::kBackend && role.host_domid == 0;
    // A boundary can fall between the removal of a frontend and that of its backend.
    const bool is_remnant =
        vm_.has_expired_start && !(change.kind == store::ChangeKind::kCreate && role.key.empty());
    if (found == vm_.devices.rend())
      return vm_.is_partial || is_frontend || (is_first_backend && !is_remnant)
                 ? add_device(device_class, role.device_id, stamp)
                 : nullptr;
    // An excerpt may lack the removal of the previous attachment.
    if (vm_.is_partial && found->state.is_detaching && !stamp.is_inferred && !is_guest(stamp) &&
        role.key == "state" && change.value == "1")
      return add_device(device_class, role.device_id, stamp);
    if (!found->state.is_detaching || found->state.frontend != Xenbus::kAbsent) return &*found;
    if (is_frontend && change.kind == store::ChangeKind::kCreate)
      return add_device(device_class, role.device_id, stamp);
    // udev and xenopsd can run a script after the device has been removed.
    return found->state.is_removed() && role.key != "hotplug-error" ? nullptr : &*found;
  }

  DeviceRecord* add_device(std::string_view device_class, std::string_view id, const Stamp& stamp) {
    if (vm_.ended_at) return nullptr;
    if (vm_.devices.size() == kMaxAttachments) {
      const auto removed = std::ranges::find_if(
          vm_.devices, [](const DeviceRecord& device) { return device.state.is_removed(); });
      if (removed == vm_.devices.end()) return nullptr;
      vm_.devices.erase(removed);
    }
    DeviceRecord& device = vm_.devices.emplace_back();
    device.device_class = device.backend_class = device_class;
    device.id = id;
    device.created_at = stamp;
    device.is_hotplugged = is_hotplug(stamp);
    return &device;
  }

  /// Whether a device that is created now is not part of the start.
  [[nodiscard]] bool is_hotplug(const Stamp& stamp) const {
    if (vm_.domid == 0) return true;
    if (stamp.is_inferred || !vm_.built_at || vm_.awaits_migration) return false;
    if (vm_.start_completed_at || vm_.is_start_unfinished()) return !vm_.is_start_unfinished();
    // A boundary can be in the middle of a start.
    if (vm_.guest_started_at || (vm_.created_at.is_inferred && !vm_.has_expired_start)) return true;
    const std::int64_t delay_us = stamp.time_us - vm_.last_setup_step().time_us;
    return delay_us > (stamp.actor == vm_.created_at.actor ? kBuildTime : kReactionTime);
  }

  void link(DeviceRecord& device, std::string_view backend, const Stamp& stamp) const {
    const NodeRole target = classify_node(backend);
    if (device.is_linked || is_guest(stamp) || target.kind != Kind::kBackend) return;
    device.is_linked = true;
    device.backend_domid = target.host_domid;
    device.backend_class = target.device_class;
  }

  /// A backend driver keeps its old state if the directory is replaced within one transaction.
  void detect_orphan(DeviceRecord& device, const NodeChange& change, const Stamp& stamp) const {
    if (device.state.backend != Xenbus::kAbsent || stamp.is_inferred || change.value != "1") return;
    device.replaced_orphan = change.kind == store::ChangeKind::kWrite ||
                             std::ranges::count(removed_backends_, backend_path(device)) != 0;
  }

  /// With `dm_restrict`, QEMU does not report that it is running. But libxl adds the network
  /// devices only afterwards, and destroys the domain if QEMU does not start in time.
  void infer_running_device_model() {
    DeviceModel& model = vm_.device_model;
    if (!model.started_at || model.running_at || model.domid != 0) return;
    // Under xenopsd, QEMU reports only through QMP.
    if (vm_.toolstack == Lifecycle::Toolstack::kXenopsd) model.running_at = model.started_at;
    for (const DeviceRecord& device : vm_.devices) {
      if (device.device_class == "vif" && device.created_at.seq >= model.started_at->seq &&
          !device.is_hotplugged)
        keep_first(model.running_at, device.created_at);
    }
    const std::int64_t end_us = vm_.teardown_at ? vm_.teardown_at->time_us : vm_.until_us;
    if (end_us - model.started_at->time_us > kDeviceModelTimeout + kReactionTime)
      keep_first(model.running_at, *model.started_at);
  }

  // The end of the domain.

  /// Whether the history would show the destruction of a domain.
  [[nodiscard]] bool expects_release() const { return is_introduced_ && vm_.has_shutdown_events; }

  /// The removal of the domain path counts as the end only if the release follows promptly.
  void require_release() {
    const std::optional<Stamp>& removal = vm_.removed_at;
    if (!expects_release() || !removal ||
        (released_at_ && released_at_->time_us - removal->time_us < kReactionTime))
      return;
    vm_.has_outlived_nodes = true;
    std::erase_if(vm_.steps, [&](const Step& step) { return step.stamp.seq == removal->seq; });
    add_step(*removal, "nodes", "removed");
    vm_.ended_at.reset();
    vm_.ended_by_host_reboot = is_released_by_reboot_;
    if (released_at_) end(*released_at_, is_released_by_reboot_ ? "host reboot" : "destroyed");
  }

  /// Moves `teardown_at` back to the first device that was detached to destroy the domain.
  void find_teardown() {
    if (vm_.ended_at && (!vm_.teardown_at || vm_.ended_at->seq < vm_.teardown_at->seq))
      vm_.teardown_at = vm_.ended_at;
    const std::optional<Stamp> last = vm_.teardown_at;
    for (const DeviceRecord& device : vm_.devices) {
      std::optional<Stamp> detach = device.detach_requested_at;
      const std::optional<Stamp>& removal = device.backend_removed_at;
      // A backend also disappears with its driver domain.
      if (removal && device.backend_domid == 0 && (!detach || removal->seq < detach->seq))
        detach = removal;
      if (!detach || detach->is_inferred || !vm_.is_current(device)) continue;
      // A daemon such as libvirtd also detaches devices from a guest that continues to run.
      if (vm_.has_shutdown_events && vm_.shut_down_at && detach->seq < vm_.shut_down_at->seq)
        continue;
      const bool undoes_start = !device.is_hotplugged && may_undo_start(detach->actor);
      const bool precedes_end = last && detach->actor == vm_.removed_at.value_or(*last).actor &&
                                last->time_us - detach->time_us < kTeardownTime;
      if ((undoes_start || precedes_end) &&
          (!vm_.teardown_at || detach->seq < vm_.teardown_at->seq))
        vm_.teardown_at = detach;
    }
  }

  /// Whether a removal by `actor` can be the end of a failed start. libxl marks no start, but
  /// cleans up in the same process. xenopsd also cleans up after its own restart.
  [[nodiscard]] bool may_undo_start(const Actor& actor) const {
    if (vm_.start_completed_at || vm_.guest_started_at) return false;
    return vm_.is_start_unfinished() || actor == vm_.created_at.actor;
  }

  /// A toolstack that runs as a daemon also destroys VMs on request, long after their start.
  [[nodiscard]] bool may_have_given_up(const Stamp& teardown) const {
    return vm_.is_start_unfinished() || !vm_.built_at || vm_.is_created_by_command() ||
           teardown.time_us - vm_.last_setup_step().time_us < kDeviceModelTimeout + kReactionTime;
  }

  void find_cutoff() {
    const std::optional<Stamp>& teardown = vm_.teardown_at;
    if (vm_.shut_down_at && (!teardown || vm_.shut_down_at->seq <= teardown->seq)) {
      vm_.cutoff = {Cutoff::Kind::kGuestStopped, *vm_.shut_down_at};
    } else if (!teardown) {
      vm_.cutoff = {Cutoff::Kind::kOpen, {vm_.until_us, std::numeric_limits<Seq>::max(), {}}};
    } else if (teardown->is_inferred && !vm_.ended_by_host_reboot) {
      vm_.cutoff = {Cutoff::Kind::kUnknown, *teardown};
    } else {
      // If the domain is destroyed before its nodes are removed, the event names no process.
      const Stamp& remover =
          vm_.removed_at && teardown->seq == vm_.ended_at->seq ? *vm_.removed_at : *teardown;
      const bool is_aborted = may_undo_start(remover.actor) && !vm_.ended_by_host_reboot &&
                              may_have_given_up(*teardown);
      vm_.cutoff = {is_aborted ? Cutoff::Kind::kAborted : Cutoff::Kind::kRemoved, *teardown};
      vm_.cutoff.at.actor = remover.actor;
    }
  }

  Lifecycle vm_;
  std::string domain_path_;
  std::optional<Stamp> released_at_;
  bool is_introduced_ = false, is_released_by_reboot_ = false;
  std::vector<std::string> removed_backends_;  ///< By the current record.
  Migration identity_migration_ = Migration::kNone;
  bool has_type_ = false, has_hvmloader_ = false;
};

}  // namespace

bool Lifecycle::has_crashed() const {
  return shut_down_at &&
         ((shutdown_reason && store::is_crash(*shutdown_reason)) || is_crash_inferred);
}

bool Lifecycle::is_short_run() const {
  if (!shut_down_at || created_at.is_inferred) return false;
  const std::int64_t uptime_us = shut_down_at->time_us - created_at.time_us;
  if (has_crashed()) return uptime_us < kCrashLoopUptime;
  // The toolstack can suspend a guest without using Xenstore.
  return uptime_us < kBootTime && !has_stopped_on_request() &&
         shutdown_reason != ShutdownReason::kSuspend && !is_partial;
}

std::string Lifecycle::operand_of(DomId domain) const {
  const auto found = anchors.find(domain);
  if (found == anchors.end() || !has_times) return fmt::format("dom{}", domain);
  return tools::instance_operand(domain, found->second.seq);
}

bool Lifecycle::exists_now(DomId domain) const {
  const auto found = anchors.find(domain);
  return found != anchors.end() && found->second.exists_now &&
         (domain == domid ? !ended_at : !lost_domains.contains(domain));
}

std::string Lifecycle::label_of(DomId domain) const {
  const auto found = domain_labels.find(domain);
  return found == domain_labels.end() ? fmt::format("dom{}", domain) : found->second;
}

Stamp Lifecycle::last_setup_step() const {
  const Stamp* last = &created_at;
  const auto consider = [&](const Stamp& stamp) {
    if (stamp.seq > last->seq && !is_after_stop(stamp)) last = &stamp;
  };
  for (const auto* const milestone :
       {&built_at, &console_added_at, &device_model.started_at, &device_model.running_at,
        &migrated_in_at, &start_completed_at}) {
    if (*milestone) consider(**milestone);
  }
  for (const DeviceRecord& device : devices) {
    for (const DeviceStep& step : device.steps) {
      const bool is_setup = !device.is_hotplugged && !step.state.is_detaching &&
                            step.state.frontend <= Xenbus::kInitialising &&
                            !is_closing(step.state.backend) && !step.state.was_connected;
      if (!is_setup ||
          (device.backend_removed_at && step.stamp.seq >= device.backend_removed_at->seq))
        break;
      consider(step.stamp);
    }
  }
  return *last;
}

std::optional<Stamp> Lifecycle::last_guest_step() const {
  std::optional<Stamp> last = guest_started_at;
  for (const DeviceRecord& device : devices) {
    if (last && device.connected_at && !device.is_hotplugged &&
        device.connected_at->seq > last->seq && !is_after_stop(*device.connected_at))
      last = device.connected_at;
    if (!last || device.device_class != "vbd" || device.is_hotplugged) continue;
    // A boot loader closes its disks when it starts the kernel.
    for (const DeviceStep& step : device.steps) {
      if (!step.state.was_connected && !step.state.is_detaching &&
          step.stamp.actor.domid == domid && step.stamp.seq > last->seq &&
          !is_after_stop(step.stamp))
        last = step.stamp;
    }
  }
  return last;
}

bool Lifecycle::is_after_stop(const Stamp& stamp) const {
  return (shut_down_at && stamp.seq > shut_down_at->seq) ||
         (teardown_at && stamp.seq > teardown_at->seq);
}

bool Lifecycle::is_current(const DeviceRecord& device) const {
  return std::none_of(&device + 1, devices.data() + devices.size(), [&](const DeviceRecord& later) {
    return later.device_class == device.device_class && later.id == device.id;
  });
}

Migration migration_of_name(std::string_view name) noexcept {
  if (name.ends_with("--incoming")) return Migration::kIncoming;
  return name.ends_with("--migratedaway") ? Migration::kOutgoing : Migration::kNone;
}

Lifecycle replay(const InstanceHistory& history) {
  Replayer replayer(history);
  for (const Record& record : history.records) replayer.apply(record);
  return std::move(replayer).finish();
}

}  // namespace vxs::diagnosis
