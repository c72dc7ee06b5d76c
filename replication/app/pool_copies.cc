// `vxs pool copies`: lists the copies of the hosts' histories, selects the history servers, or
// deletes copies.
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <unistd.h>

#include <algorithm>
#include <ctime>
#include <filesystem>

#include "replication/app/commands.hh"
#include "replication/app/stores.hh"
#include "replication/copies/copy_files.hh"
#include "replication/copies/service/copy_service.hh"
#include "replication/locks/lock_store.hh"
#include "replication/vms/pool_vms.hh"
#include "store/base/byte_size.hh"
#include "store/base/json/json_line.hh"
#include "store/base/table.hh"

namespace vxs::replication {
namespace {

/// The command lists the copies, unless one of these changes is selected.
struct CopiesOptions {
  bool enable = false;
  std::vector<std::string> servers;
  std::string deleted_host;
};

constexpr const char* kCopyLayout =
    "{HOST:<20} {SERVER:<20} {STATE:<12} {AGE:>8} {SEQ:>12} {SIZE:>10}{}\n";

/// Uses the certificate of etcd's root user, if the set-up has installed one on this machine.
Result<std::unique_ptr<Etcd>> connect_as_administrator(ClientOptions options) {
  const std::string stem = std::filesystem::path(options.cert).replace_filename("admin/root");
  if (!options.cert.empty() && ::access((stem + ".key").c_str(), R_OK) == 0) {
    options.cert = stem + ".pem";
    options.key = stem + ".key";
  }
  return connect(options);
}

Result<void> put_as_administrator(Etcd& etcd, const Transaction::Put& put) {
  const auto committed = commit_or_fail(etcd, {.puts = {put}});
  if (committed) return {};
  return with_hint(committed.error(),
                   "run this command on a machine that runs etcd. With your own etcd, pass the "
                   "certificate of its root user with --cert and --key");
}

Result<void> change_servers(Context& context, const std::vector<std::string>& names) {
  const auto etcd = VXS_TRY(connect_as_administrator(context.options.etcd));
  const CopyPolicy policy = VXS_TRY(read_copy_policy(*etcd));
  for (const std::string& name : names) {
    if (find_member(policy.machines, name) == nullptr) return not_found(not_a_member(name));
  }
  if (names.empty() && policy.etcd_machines.empty()) {
    return not_found("no member is registered as running etcd",
                     "name the history servers with 'vxs pool copies --servers NAME...'");
  }
  VXS_TRY(put_as_administrator(*etcd, select_servers(names)));
  fmt::print("The copies of the hosts' histories are kept on {}.\n",
             names.empty() ? "the machines that run etcd" : fmt::to_string(fmt::join(names, ", ")));
  return {};
}

Result<void> delete_copies(Context& context, const std::string& host) {
  CopySurvey survey =
      VXS_TRY(survey_copies(context.etcd, context.options.name, context.options.etcd));
  const bool is_member = survey.policy.members.contains(host);
  bool may_exist = is_member || survey.inventories.empty();
  // The time exceeds any generation that a restore of etcd has lost, or that an absent history
  // server has.
  CopyGeneration generation = std::max(survey.policy.generations[host],
                                       static_cast<CopyGeneration>(std::time(nullptr)) * 1000);
  for (const auto& [server, inventory] : survey.inventories) {
    may_exist = may_exist || !inventory || inventory->contains(host);
    if (inventory && inventory->contains(host))
      generation = std::max(generation, inventory->at(host).generation);
  }
  if (!may_exist)
    return not_found("no history server has a copy of " + host, "see 'vxs pool copies'");
  const auto etcd = VXS_TRY(connect_as_administrator(context.options.etcd));
  VXS_TRY(put_as_administrator(*etcd, set_generation(host, generation + 1)));
  fmt::print("Each machine deletes its copy of {} now, or when it returns.\n", host);
  if (is_member)
    fmt::print("{} is a member, so it is copied again unless it sets share-history = false.\n",
               host);
  return {};
}

std::string_view copy_state_name(const CopyEntry& copy, bool is_member) {
  if (!is_member) return "removed";
  if (copy.offer.sharing != Sharing::kShared) return sharing_name(copy.offer.sharing);
  if (copy.is_stale || !copy.error.empty()) return copy.seq == 0 ? "absent" : "stale";
  return copy.is_complete ? "current" : "fetching";
}

void print_copy(const std::string& host, const std::string& server, const CopyEntry& copy,
                bool is_member, bool json) {
  std::string state(copy_state_name(copy, is_member));
  const std::string error = is_member && copy.offer.sharing == Sharing::kShared ? copy.error : "";
  std::optional<std::int64_t> age;
  if (copy.offer.state.age_us >= 0) age = copy.offer.state.age_us / 1'000'000;
  if (!json) {
    return fmt::print("{}", Table(kCopyLayout)
                                .line(host, server, state, age ? format_age(*age) : "-", copy.seq,
                                      format_size(copy.bytes), error.empty() ? "" : "  " + error));
  }
  std::ranges::replace(state, '-', '_');
  fmt::print("{}", json_line("pool_copy", {{"host", host},
                                           {"holder", server},
                                           {"state", state},
                                           {"age_seconds", or_null(age)},
                                           {"seq", copy.seq},
                                           {"bytes", copy.bytes},
                                           {"error", or_null(error)}}));
}

void print_copies_header(bool json) {
  if (!json) fmt::print("{}", Table(kCopyLayout).heading());
}

void list_local_copies(const Options& options, bool json) {
  const auto config = options.daemon_config();
  if (!config) return;
  const client::CopyPaths paths{config->socket_path, config->copies_dir};
  print_copies_header(json);
  for (const std::string& host : paths.hosts()) {
    CopyEntry copy = describe_copy(paths, host);
    copy.is_stale =
        std::chrono::microseconds(copy.offer.state.age_us) > CopySet::kStaleAfterFailing;
    if (copy.exists()) print_copy(host, options.name, copy, true, json);
  }
}

int list_copies(Context& context, bool json) {
  const auto survey = survey_copies(context.etcd, context.options.name, context.options.etcd);
  if (!survey) {
    list_local_copies(context.options, json);
    return context.report_failure("cannot list the copies on other machines: ", survey.error());
  }
  const Result<void> current = check_list_is_current(context);
  int status = current ? kExitOk : context.report_error(kExitUnavailable, current.error());
  if (survey->policy.servers.empty())
    return std::max(status, context.report_error(kExitRefused, no_servers_error().value()));
  std::map<std::pair<std::string, std::string>, CopyEntry> rows;
  for (const auto& [server, inventory] : survey->inventories) {
    if (!inventory) {
      const std::string prefix = fmt::format("cannot list the copies on {}: ", server);
      status = std::max(status, context.report_failure(prefix, inventory.error()));
    }
    for (const auto& [host, copy] : inventory.value_or(Inventory())) rows[{host, server}] = copy;
  }
  print_copies_header(json);
  for (const auto& [names, copy] : rows) {
    const bool is_member = survey->policy.members.contains(names.first);
    if (is_member || copy.exists()) print_copy(names.first, names.second, copy, is_member, json);
  }
  return status;
}

int run(Context& context, const CopiesOptions& options) {
  if (!options.deleted_host.empty()) {
    const auto deleted = delete_copies(context, options.deleted_host);
    return deleted ? kExitOk
                   : context.report_failure("cannot delete the copies: ", deleted.error());
  }
  if (!options.enable && options.servers.empty()) return list_copies(context, context.options.json);
  const auto changed = change_servers(context, options.servers);
  return changed ? kExitOk
                 : context.report_failure("cannot select the history servers: ", changed.error());
}

}  // namespace

Command pool_copies_command() {
  Command command = Command::of_pool("copies");
  command.examples = {"vxs pool copies                  List each copy with its age and size",
                      "vxs pool copies --enable         Keep the copies wherever etcd runs",
                      "vxs pool copies --delete host-a  Delete the history of a removed host"};
  CopiesOptions& options = command.runs<CopiesOptions>(run);
  command.add("--enable", &options.enable, "Keep the copies on the machines that run etcd");
  command.add("--servers", name_parser(options.servers), "Keep the copies on these machines")
      .takes("NAME...")
      .many(',')
      .excludes("--enable");
  command
      .add("--delete", name_parser(options.deleted_host),
           "Delete all copies of this host's history")
      .takes("HOST")
      .excludes("--enable")
      .excludes("--servers");
  command.is_query = [&options] {
    return !options.enable && options.servers.empty() && options.deleted_host.empty();
  };
  return command;
}

}  // namespace vxs::replication
