#include "tools/vxs/pool/vm_search.hh"

#include <fcntl.h>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <sys/mman.h>

#include <algorithm>
#include <chrono>
#include <future>
#include <set>
#include <thread>

#include "daemon/client/pool_queries.hh"
#include "store/base/memory_file.hh"
#include "store/base/subprocess.hh"
#include "store/base/text.hh"
#include "store/history/reader/change_log.hh"
#include "store/history/reader/tree_view.hh"
#include "store/xen/uuid.hh"
#include "tools/vxs/context/ha_member.hh"
#include "tools/vxs/context/replicator_program.hh"
#include "tools/vxs/output/json.hh"

namespace vxs::tools {
namespace {

using SearchClock = std::chrono::steady_clock;
using Names = std::set<std::string>;

constexpr const char* kStillFetching = "the history has not arrived yet; try again shortly";
constexpr std::size_t kMaxInstancesPerHost = 12;
constexpr std::size_t kMaxVmNames = 8;
constexpr std::size_t kMaxReleasesRead = 1000, kMaxReleasesShown = 4;  ///< Per host.
/// Limits the histories that one reply of a history server causes to be fetched.
constexpr std::size_t kMaxNewCopies = 8;
/// The wait for a reply without which there is still an answer, and the wait for a first fetch.
constexpr std::chrono::seconds kShortPoolWait{3}, kLongPoolWait{120};
/// The wait for the earlier hosts of a VM that is here now.
constexpr std::chrono::seconds kOriginWait{6};

/// Unlike that of std::async(), the result can be abandoned. `function` must own its data.
template <typename Function>
auto start_detached(Function function) {
  std::packaged_task<decltype(function())()> task(std::move(function));
  auto future = task.get_future();
  std::thread(std::move(task)).detach();
  return future;
}

std::string without_migration_suffix(const std::string& name) {
  const bool has_suffix = diagnosis::migration_of_name(name) != diagnosis::Migration::kNone;
  return has_suffix ? name.substr(0, name.rfind("--")) : name;
}

/// Returns the hosts that have one of `names` in the VM list; none if etcd does not reply in time.
Names hosts_listing_vm(std::vector<std::string> pool_command, const Names& names) {
  pool_command.insert(pool_command.end(), {"--json", "vms"});
  const Descriptor output(::memfd_create("vms", MFD_CLOEXEC));
  const Descriptor null(::open("/dev/null", O_WRONLY | O_CLOEXEC));
  auto child = Subprocess::start(
      {.arguments = std::move(pool_command),
       .descriptors = {{STDOUT_FILENO, output.get()}, {STDERR_FILENO, null.get()}}});
  Names hosts;
  if (!child || !child->wait_for(kShortPoolWait)) return hosts;
  const std::string text = read_memory_file(output.get());
  for (const std::string_view line : split_lines(text)) {
    const Json row = Json::parse(line, nullptr, false);
    const auto field = [&](const char* key) {
      return row.contains(key) && row[key].is_string() ? row[key].get<std::string>() : "";
    };
    if (names.contains(without_migration_suffix(field("vm"))) || names.contains(field("uuid")))
      hosts.insert(field("host"));
  }
  return hosts;
}

/// Returns the newest records of `vxs pool release` in a history that concern one of `instances`.
Result<Names> read_releases(const std::string& directory,
                            const std::vector<HostedInstance>& instances) {
  const auto repository =
      VXS_TRY(reader::Repository::open(directory, reader::Repository::Index::kTrusted));
  const auto head = VXS_TRY(repository.main_head());
  reader::LogFilter filter;
  filter.path = client::kReleaseNode;
  std::vector<store::ObjectId> trees;
  const auto collect = [&trees](const reader::HistoryCommit& commit) {
    trees.push_back(commit.tree);
    return trees.size() < kMaxReleasesRead;
  };
  VXS_TRY(reader::walk_log(repository, head, filter, collect));
  Names records;
  for (const store::ObjectId& id : trees) {
    const reader::TreeView tree(repository, id);
    const auto node = VXS_TRY(tree.find(filter.path));
    if (!node) continue;
    const std::string record = VXS_TRY(tree.value(*node));
    // The VM's name precedes the field, and may imitate it.
    std::string_view rest = std::string_view(record).substr(record.rfind(" uuid=") + 1);
    if (!consume_prefix(rest, "uuid=")) continue;
    const std::string_view uuid = consume_until(rest, ' ');
    if (std::ranges::any_of(instances,
                            [&](const HostedInstance& hosted) { return hosted.vm().uuid == uuid; }))
      records.insert(record);
    if (records.size() == kMaxReleasesShown) break;
  }
  return records;
}

class PoolSearcher {
 public:
  PoolSearcher(const Context& context, const Location& location, const Result<Investigator>& local,
               std::string vm, std::string revision)
      : context_(context),
        local_(local),
        own_name_(location.host_name),
        paths_{location.socket, location.copies_dir},
        revision_(std::move(revision)),
        names_{std::move(vm)} {}

  Result<VmSearch> run() && {
    const auto pool_command = prepare_pool_command(context_.common);  // before any thread starts
    if (!local_) result_.unseen[own_name_] = local_.error().message;
    VXS_TRY(search_histories());
    // Every host has a dom0 of the same name.
    if (!result_.instances.empty() && result_.instances.front().vm().domid == 0)
      return std::move(result_);
    list_hosts();
    auto held = paths_.hosts();
    if (unread_.erase(own_earlier_name()) != 0) held.push_back(own_name_);
    obtain({held.begin(), held.end()});
    VXS_TRY(search_histories());
    VXS_TRY(ask_servers());
    if (revision_.empty() && !is_located() && may_be_elsewhere()) {
      // The VM list is more recent than a history server's copies, and includes hosts that share
      // nothing.
      Names listed = hosts_listing_vm(pool_command, names_);
      if (!result_.unseen.contains(own_name_)) listed.erase(own_name_);
      requested_.insert(own_name_);
      obtain(listed);
      VXS_TRY(search_histories());
      VXS_TRY(ask_servers());
      for (const std::string& host : listed) {
        // The VM may have been started again after the end of a stale copy.
        const auto explains_entry = [&host](const HostedInstance& hosted) {
          return hosted.host == host && (!hosted.vm().ended_at || !hosted.is_stale());
        };
        if (std::ranges::any_of(result_.instances, explains_entry)) continue;
        result_.is_listed_elsewhere = true;
        result_.notes.push_back(
            fmt::format("the VM list shows this VM on {}, where it may be running; if that host is "
                        "up, run this command there",
                        host));
      }
    }
    for (const std::string& host : unread_) {
      if (!server_error_.empty()) result_.unseen[host] = server_error_;
    }
    if (revision_.empty() && !result_.instances.empty()) note_releases();
    if (!is_located() && !result_.instances.empty()) result_.doubt = find_doubt();
    return std::move(result_);
  }

 private:
  [[nodiscard]] std::string find_doubt() const {
    const auto at = reader::parse_simple_revision(revision_);
    Names hosts;
    for (const auto& [host, cause] : result_.unseen) {
      if (host.find('~') == std::string::npos) hosts.insert(host);
    }
    for (const auto& [host, copy] : result_.copies) {
      if (copy.is_stale() && !copy.is_earlier() && (!at || at->from_us > copy.end_us()))
        hosts.insert(host);
    }
    if (!hosts.empty() && !is_service_hung_) {
      auto reply = start_detached([paths = paths_] { return client::removed_hosts(paths); });
      if (reply.wait_for(kShortPoolWait) == std::future_status::ready) {
        for (const std::string& host : reply.get().names) hosts.erase(host);
      }
    }
    if (!hosts.empty()) return fmt::format("{} could not be searched", fmt::join(hosts, ", "));
    return knows_members_ ? "" : "the members of the pool are unknown";
  }

  /// A release is in the history of the host on which the administrator ran it.
  void note_releases() {
    const auto note = [this](const std::string& directory) {
      for (const std::string& record :
           read_releases(directory, result_.instances).value_or(Names()))
        result_.notes.push_back("a disk lock was released by force: " + record);
    };
    if (const auto own = context_.source.location()) note(own->history_dir);
    for (const auto& [host, copy] : result_.copies) note(copy.directory);
  }

  /// The service lists this name if this host has been reinstalled.
  [[nodiscard]] std::string own_earlier_name() const { return own_name_ + "~1"; }

  [[nodiscard]] bool is_located() const {
    return std::ranges::any_of(result_.instances, [](const HostedInstance& hosted) {
      return hosted.holds_vm() && !hosted.is_stale();
    });
  }

  [[nodiscard]] bool may_be_elsewhere() const {
    const auto has_left = [](const HostedInstance& hosted) {
      return hosted.vm().migrated_out_at.has_value();
    };
    const auto is_behind = [](const auto& entry) {
      return entry.second.is_stale() && !entry.second.is_earlier();
    };
    return std::ranges::any_of(result_.copies, is_behind) || !unread_.empty() ||
           !result_.unseen.empty() || !result_.notes.empty() ||
           std::ranges::all_of(result_.instances, has_left);
  }

  /// Returns the wait for a reply that may lead to a history of which there is no copy here.
  [[nodiscard]] std::chrono::seconds patience() const {
    const bool has_started_here =
        std::ranges::any_of(result_.instances, [](const HostedInstance& hosted) {
          return !hosted.copy && !hosted.vm().migrated_in_at && !hosted.vm().migrated_out_at;
        });
    const auto is_arrival = [](const HostedInstance& hosted) {
      return hosted.vm().migrated_in_at.has_value();
    };
    const bool is_complete = is_located() && std::ranges::none_of(result_.instances, is_arrival);
    if (has_started_here || is_complete) return kShortPoolWait;
    const auto is_here = [](const HostedInstance& hosted) {
      return !hosted.copy && hosted.holds_vm();
    };
    return std::ranges::any_of(result_.instances, is_here) ? kOriginWait : kLongPoolWait;
  }

  void list_hosts() {
    auto reply = start_detached([paths = paths_] { return client::hosts_with_history(paths); });
    is_service_hung_ = reply.wait_for(kShortPoolWait) != std::future_status::ready;
    const auto hosts = is_service_hung_ ? paths_.hosts() : reply.get();
    unread_ = {hosts.begin(), hosts.end()};
    if (unread_.erase(own_name_) == 0 && local_) {
      knows_members_ = false;
      result_.notes.emplace_back(
          "the members of the pool are unknown, so hosts may be missing; see 'vxs status'");
    }
  }

  /// Updates or fetches the copies of `hosts`, all at the same time.
  void obtain(const Names& hosts) {
    std::map<std::string, std::future<Result<client::HostCopy>>> replies;
    Names held;
    for (const std::string& host : hosts) {
      if (!requested_.insert(host).second) continue;
      unread_.erase(host);
      if (!paths_.find(host).empty()) held.insert(host);
      replies[host] =
          start_detached([paths = paths_, host] { return client::request_copy(paths, host); });
    }
    const auto start = SearchClock::now();
    for (auto& [host, reply] : replies) {
      const auto is_ready_after = [&, &future = reply](std::chrono::seconds wait) {
        return !is_service_hung_ && future.wait_until(start + wait) == std::future_status::ready;
      };
      bool is_ready = is_ready_after(kShortPoolWait);
      if (!is_ready && !held.contains(host) && patience() != kShortPoolWait) {
        if (::isatty(STDERR_FILENO) == 1) print_error("fetching the history of " + host);
        is_ready = is_ready_after(patience());
      }
      add_copy(host, is_ready ? reply.get() : client::HostCopy{paths_.find(host), ""});
      if (const auto added = result_.copies.find(host);
          !is_ready && added != result_.copies.end() && added->second.is_stale())
        added->second.warning = "an update of the copy has not finished";
    }
  }

  void add_copy(const std::string& host, const Result<client::HostCopy>& found) {
    if (!found || found->directory.empty()) {
      result_.unseen[host == own_name_ ? own_earlier_name() : host] =
          found ? kStillFetching : found.error().text();
      return;
    }
    const HistoryCopy copy = HistoryCopy::read(paths_.run_directory(), host, *found);
    if (host != own_name_) result_.copies.emplace(host, copy);
    if (host == own_name_ && !copy.record.is_complete && copy.earlier(paths_).empty())
      result_.unseen[own_earlier_name()] = kStillFetching;
    for (const HistoryCopy& earlier : copy.earlier(paths_))
      result_.copies.emplace(earlier.host, earlier);
  }

  Result<void> ask_servers() {
    while (!unread_.empty() && server_error_.empty() && asked_ != names_) {
      const std::string name = *std::ranges::find_if(
          names_, [this](const std::string& each) { return !asked_.contains(each); });
      asked_.insert(name);
      auto reply =
          start_detached([paths = paths_, name] { return client::hosts_without_vm(paths, name); });
      if (reply.wait_for(patience()) != std::future_status::ready) {
        server_error_ = "no history server replied in time";
      } else if (const auto without = reply.get(); !without) {
        server_error_ = without.error().text();
      } else {
        Names candidates = unread_;
        for (const std::string& host : *without) candidates.erase(host);
        if (candidates.size() > kMaxNewCopies) {
          server_error_ =
              "too many histories to fetch; use --host, or run this command on a history server";
          break;
        }
        obtain(candidates);
        VXS_TRY(search_histories());
      }
    }
    return {};
  }

  /// Searches each history for each name once. A domain that was renamed adds a name.
  Result<void> search_histories() {
    for (std::size_t known = 0; std::exchange(known, names_.size()) != names_.size();) {
      if (local_) VXS_TRY(settle(own_name_, search(*local_, own_name_, std::nullopt)));
      for (const auto& entry : result_.copies) {
        const HistoryCopy& copy = entry.second;
        if (searched_[copy.host] == names_ || result_.unseen.contains(copy.host)) continue;
        const auto visit = [&](Context&, const Investigator& investigator) {
          return search(investigator, copy.host, copy);
        };
        // The limits of a copy matter only if it has the domain that is explained.
        Limits limits(context_.common, context_.out, Claim::kOwnStatus);
        VXS_TRY(settle(copy.host, investigate_copy(context_, limits, copy, revision_, visit)));
      }
    }
    return {};
  }

  /// One unreadable history does not prevent an answer.
  Result<void> settle(const std::string& host, const Result<void>& searched) {
    if (searched) return {};
    const Error& error = searched.error();
    if (error.kind == Error::Kind::kInvalid && result_.instances.empty()) {
      if (host == own_name_) return searched;
      return invalid(error.message + " on " + host, error.hint + ", with --host " + host);
    }
    result_.unseen[host] = error.message;
    return {};
  }

  Result<void> search(const Investigator& investigator, const std::string& host,
                      const std::optional<HistoryCopy>& copy) {
    for (const std::string& name : Names(names_)) {
      if (!searched_[host].insert(name).second) continue;
      for (const std::string& text : {name, name + std::string(reader::kIncomingSuffix)}) {
        const auto newest = investigator.find(text);
        if (!newest && newest.error().kind == Error::Kind::kNotFound) continue;
        if (newest) {
          add_instance(name == operand_, {host, copy, text, newest->first_seq, newest->diagnosis});
        } else if (newest.error().kind == Error::Kind::kInvalid && !result_.instances.empty() &&
                   !xen::is_uuid(text)) {
          // XAPI allows duplicate names. The UUID of a known domain selects among them.
          result_.notes.push_back(fmt::format("{} on {}", newest.error().message, host));
        } else {
          return tl::unexpected(newest.error());
        }
        if (xen::is_uuid(text)) continue;
        std::size_t count = 0;
        const auto visit = [&](const Instance& instance) -> Result<bool> {
          const diagnosis::Lifecycle& vm = instance.diagnosis.vm;
          if (vm.first_name != text && without_migration_suffix(vm.name) != text) return true;
          if (++count <= kMaxInstancesPerHost) {
            add_instance(newest && name == operand_, {host, copy, vm.operand_of(vm.domid),
                                                      instance.first_seq, instance.diagnosis});
          } else {
            result_.truncated.insert(host);
          }
          return count <= kMaxInstancesPerHost;
        };
        VXS_TRY(investigator.for_each({.name = text}, visit));
      }
    }
    return {};
  }

  /// Unless `is_wanted`, adds only a domain with a known UUID, because names are not unique.
  void add_instance(bool is_wanted, HostedInstance hosted) {
    const diagnosis::Lifecycle& vm = hosted.vm();
    for (const HostedInstance& known : result_.instances) {
      if (known.host == hosted.host && known.first_seq == hosted.first_seq &&
          known.vm().domid == vm.domid)
        return;
      is_wanted = is_wanted || (!vm.uuid.empty() && known.vm().uuid == vm.uuid);
    }
    if (!is_wanted) return;
    for (const std::string& each : {vm.first_name, vm.name}) {
      const std::string other = without_migration_suffix(each);
      if (reader::is_vm_name_or_uuid(other) && names_.size() < kMaxVmNames) names_.insert(other);
    }
    result_.instances.push_back(std::move(hosted));
  }

  const Context& context_;
  const Result<Investigator>& local_;
  std::string own_name_;
  client::CopyPaths paths_;
  std::string revision_;
  Names names_, asked_;  ///< Of the VM, and those that a history server has searched for.
  std::string operand_ = *names_.begin();
  std::map<std::string, Names> searched_;  ///< By host.
  Names unread_, requested_;               ///< Hosts.
  bool is_service_hung_ = false, knows_members_ = true;
  std::string server_error_;
  VmSearch result_;
};

}  // namespace

bool is_pool_selected(const Context& context) {
  if (context.common.names_history() || context.common.names_own_host) return false;
  const auto location = context.source.configured_location();
  return location && location->is_in_pool && !read_ha_member(location->socket);
}

bool should_search_pool(const Context& context, const std::string& vm,
                        const std::string& revision) {
  if (!reader::is_vm_name_or_uuid(vm)) return false;
  const auto parsed = reader::parse_simple_revision(revision);
  if (!revision.empty() && (!parsed || parsed->kind != reader::Revision::Kind::kTime)) return false;
  return is_pool_selected(context);
}

Result<VmSearch> search_pool(const Context& context, const Result<Investigator>& local,
                             const std::string& vm, const std::string& revision) {
  const auto location = VXS_TRY(context.source.configured_location());
  return PoolSearcher(context, location, local, vm, revision).run();
}

Result<void> investigate_copy(
    const Context& context, Limits& limits, const HistoryCopy& copy, const std::string& revision,
    const std::function<Result<void>(Context&, const Investigator&)>& visit) {
  CommonOptions common = context.common;
  common.host = copy.host;
  Source source(common, InvalidFiles::kSalvage, {});
  source.use_copy(copy);
  Context remote{common, context.out, source, limits};
  const auto repository = VXS_TRY(open_history(remote));
  const auto investigator = VXS_TRY(Investigator::open(remote, repository, false, revision));
  return visit(remote, investigator);
}

}  // namespace vxs::tools
