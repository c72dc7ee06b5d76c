// `vxs quota`: shows the resource usage and quotas of each domain.
#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/client/query/open_store.hh"
#include "daemon/client/query/queries.hh"
#include "store/base/numbers.hh"
#include "store/base/plural.hh"
#include "store/base/result.hh"
#include "store/base/text.hh"
#include "store/history/reader/change_log.hh"
#include "store/xen/paths.hh"
#include "tools/vxs/commands/commands.hh"
#include "tools/vxs/commits/refusal_format.hh"
#include "tools/vxs/context/context.hh"
#include "tools/vxs/context/exit_code.hh"
#include "tools/vxs/context/suggested_command.hh"
#include "tools/vxs/health/usage_format.hh"
#include "tools/vxs/output/display.hh"
#include "tools/vxs/output/json.hh"

namespace vxs::tools {
namespace {

struct QuotaOptions {
  std::string domain;  ///< a VM; default: all domains
};

/// The number of refusals that are listed for one guest.
constexpr std::size_t kListedRefusals = 5;

struct RecentRefusal {
  store::Refusal refusal;
  Seq seq = 0;
  std::int64_t time_us = 0;
  std::string description;
};

/// The details of a connected guest. A field is unset if it was not queried or is unavailable.
struct GuestDetails {
  std::optional<client::ClientActivity> activity;
  std::optional<std::vector<client::OwnedSubtree>> subtrees;
  std::optional<std::vector<RecentRefusal>> refusals;  ///< Newest first.
};

/// Returns nullptr if the daemon does not report the `nodes` quota.
const client::ResourceUsage* node_usage(const client::DomainUsage& domain) {
  const auto found = std::ranges::find(domain.resources, "nodes", &client::ResourceUsage::name);
  return found == domain.resources.end() ? nullptr : &*found;
}

/// Returns the newest refusals of the current instance of the domain.
Result<std::vector<RecentRefusal>> recent_refusals(const reader::Repository& repository,
                                                   DomId domid) {
  const auto head = VXS_TRY(repository.main_head());
  reader::LogFilter filter;
  filter.domain = domid;
  filter.key_filters.emplace_back([text = std::to_string(domid)](const store::CommitKey& key) {
    return key.kind == store::CommitKey::Kind::kDomainEvent && key.text == text;
  });
  reader::VmLabels labels(repository);
  std::vector<RecentRefusal> refusals;
  VXS_TRY(reader::walk_log(repository, head, filter, [&](const reader::HistoryCommit& commit) {
    const std::string_view event = commit.domain_event();
    if (const auto refusal = store::parse_refusal(event)) {
      refusals.push_back({.refusal = *refusal,
                          .seq = commit.seq(),
                          .time_us = commit.time_us,
                          .description = describe_refusal(*refusal, commit, labels)});
    }
    return refusals.size() < kListedRefusals && commit.event() != store::Op::kIntroduced &&
           commit.event() != store::Op::kReleased;
  }));
  return refusals;
}

/// Whether the domain exceeded the quota or reached 90% of it.
bool needs_attention(const client::ResourceUsage& resource) {
  return resource.limit != 0 &&
         (resource.exceeded_count != 0 || resource.peak * 10 >= resource.limit * 9);
}

/// A higher quota only postpones the failure if the domain leaks watches or nodes.
std::string quota_remedy(DomId domid, const client::ResourceUsage& resource) {
  std::string start = "Reduce";
  if (resource.name == "watches") {
    start = fmt::format("Run 'vxs watches --by dom{}' to list its watches. Then reduce", domid);
  } else if (resource.name == "nodes") {
    start = fmt::format("Run 'vxs ls dom{}:' to list its nodes. Then reduce", domid);
  }
  return start + " the usage or, if you trust this guest, raise the quota.";
}

std::vector<std::string> collect_advice(const Context& context, const client::DomainUsage& domain,
                                        const std::string& name) {
  const std::string label = domain_label(domain.domid, name);
  std::vector<std::string> messages;
  for (const client::ResourceUsage& resource : domain.resources) {
    if (!needs_attention(resource)) continue;
    const std::string fact =
        resource.exceeded_count != 0
            ? format_quota_exceeded(label, resource)
            : fmt::format("{} came close to its '{}' quota: {} of {}", label, resource.name,
                          format_amount(resource, resource.peak),
                          format_amount(resource, resource.limit));
    messages.push_back(
        fact + ". " +
        with_source(context.common, quota_remedy(static_cast<DomId>(domain.domid), resource)));
  }
  return messages;
}

void add_details_json(Json& json, const GuestDetails& details) {
  const auto& activity = details.activity;
  json["requests"] = activity ? Json(activity->requests) : Json();
  json["failed_requests"] = activity ? Json(activity->errors) : Json();
  json["refused_requests"] = activity ? Json(activity->refusals) : Json();
  json["subtrees"] = details.subtrees ? Json::array() : Json();
  if (details.subtrees) {
    for (const client::OwnedSubtree& subtree : *details.subtrees) {
      json["subtrees"].push_back({{"path", subtree.path},
                                  {"node_count", subtree.nodes},
                                  {"child_count", subtree.children}});
    }
  }
  json["recent_refusals"] = details.refusals ? Json::array() : Json();
  if (!details.refusals) return;
  for (const RecentRefusal& recent : *details.refusals) {
    json["recent_refusals"].push_back({{"seq", recent.seq},
                                       {"time", reader::format_utc_time(recent.time_us)},
                                       {"refusal", refusal_json(recent.refusal)}});
  }
}

Json quota_json(const client::DomainUsage& domain, const std::string& name,
                const std::vector<std::string>& advice, const GuestDetails& details) {
  Json resources = Json::array();
  for (const client::ResourceUsage& resource : domain.resources) {
    resources.push_back(
        {{"name", resource.name},
         {"used", resource.used},
         {"limit", resource.limit == 0 ? Json() : Json(resource.limit)},
         {"peak", resource.peak},
         {"exceeded", resource.exceeded_count},
         {"last_exceeded_time", resource.exceeded_count == 0
                                    ? Json()
                                    : Json(reader::format_utc_time(
                                          static_cast<std::int64_t>(resource.last_exceeded_us)))}});
  }
  Json json{{"domid", domain.domid}};
  if (name.empty()) {
    json["vm"] = nullptr;
  } else {
    add_bytes(json, "vm", name);
  }
  json["limited"] = domain.has_quotas;
  json["throttled"] = domain.throttle_reasons;
  json["resources"] = std::move(resources);
  json["advice"] = advice;
  add_details_json(json, details);
  return json;
}

void write_table(Output& out, const client::DomainUsage& domain, const std::string& name,
                 const std::vector<std::string>& advice) {
  out.write(Colour::kBold, domain_label(domain.domid, name));
  if (!domain.has_quotas) out.write("  (no quotas: not a connected guest)");
  for (const auto& reason : domain.throttle_reasons) {
    out.write(Colour::kRed, fmt::format("  throttled: {}", printable(reason)));
  }
  const Table table("{QUOTA:<20} {USED:>10} {LIMIT:>10} {PEAK:>10} {EXCEEDED:>}\n");
  out.write("\n  " + table.heading());
  for (const client::ResourceUsage& resource : domain.resources) {
    const std::string limit = resource.limit == 0 ? "-" : format_amount(resource, resource.limit);
    out.write(
        resource.exceeded_count == 0 ? Colour::kNone : Colour::kRed,
        "  " + table.line(printable(resource.name), format_amount(resource, resource.used), limit,
                          format_amount(resource, resource.peak), resource.exceeded_count));
  }
  for (const auto& message : advice) out.write("  " + printable(message) + "\n");
}

void write_subtrees(Output& out, const client::DomainUsage& domain,
                    const std::vector<client::OwnedSubtree>& subtrees) {
  const client::ResourceUsage* const nodes = node_usage(domain);
  if (subtrees.empty() || nodes == nullptr) return;
  // The nodes would distract from another quota.
  if (!needs_attention(*nodes) && std::ranges::any_of(domain.resources, needs_attention)) return;
  const std::string domain_path = xen::domain_path(static_cast<DomId>(domain.domid)) + '/';
  std::uint64_t remaining = nodes->used;
  out.write("  Owned nodes:\n");
  for (const client::OwnedSubtree& subtree : subtrees) {
    std::string_view path = subtree.path;
    consume_prefix(path, domain_path);
    out.write(
        fmt::format("    {} in {}{}\n", plural(subtree.nodes, "node"), printable(path),
                    subtree.children > 1 ? fmt::format(" ({} children)", subtree.children) : ""));
    remaining -= std::min(remaining, subtree.nodes);
  }
  if (remaining != 0) out.write(fmt::format("    {} elsewhere\n", plural(remaining, "node")));
}

void write_details(Output& out, const client::DomainUsage& domain, const GuestDetails& details) {
  if (const auto& activity = details.activity) {
    out.write(fmt::format("  Requests since the daemon started: {} ({} failed, {} refused)\n",
                          activity->requests, activity->errors, activity->refusals));
  }
  if (details.subtrees) write_subtrees(out, domain, *details.subtrees);
  if (!details.refusals || details.refusals->empty()) return;
  out.write("  Recent refusals:\n");
  for (const RecentRefusal& recent : *details.refusals) {
    out.write(fmt::format("    {}  {}\n", format_timestamp_ms(recent.time_us), recent.description));
  }
}

/// Collects the details of guests. They are optional, so errors are ignored: the history may be
/// disabled, for example.
class DetailsReader {
 public:
  /// If `is_single_domain` is false, refusals are omitted, and subtrees are queried only for the
  /// guests whose node quota needs attention.
  DetailsReader(const Context& context, const std::string& socket, bool is_single_domain)
      : context_(context), socket_(socket), is_single_domain_(is_single_domain) {
    if (auto clients = client::query_client_activity(socket)) clients_ = std::move(*clients);
  }

  [[nodiscard]] GuestDetails read(const client::DomainUsage& domain) const {
    GuestDetails details;
    if (!domain.has_quotas) return details;
    for (const client::ClientActivity& client : clients_) {
      if (client.command.empty() && client.domid == domain.domid) details.activity = client;
    }
    const client::ResourceUsage* const nodes = node_usage(domain);
    if (is_single_domain_ || (nodes != nullptr && needs_attention(*nodes))) {
      if (auto subtrees = client::query_owned_subtrees(socket_, domain.domid)) {
        details.subtrees = std::move(*subtrees);
      }
    }
    if (!is_single_domain_) return details;
    auto refusals = open_history(context_).and_then([&](const reader::Repository& repository) {
      return recent_refusals(repository, domain.domid);
    });
    if (refusals) details.refusals = std::move(*refusals);
    return details;
  }

 private:
  const Context& context_;
  const std::string& socket_;
  bool is_single_domain_;
  std::vector<client::ClientActivity> clients_;
};

/// Resolves a VM argument to a domid. Names are looked up in the history; a numeric domid works
/// without a history.
Result<DomId> find_domid(const Context& context, const std::string& text) {
  if (const auto domid = parse_integer<DomId>(text)) return *domid;
  const auto repository = VXS_TRY(open_history(context));
  const auto vm = VXS_TRY(find_vm(repository, text));
  const auto head = VXS_TRY(repository.main_head());
  const auto tree = VXS_TRY(tree_at(repository, head, ResolvedPath{.path = "/", .vm = vm}));
  if (!tree.root().is_null()) return vm.domid;
  return not_found(fmt::format("cannot show the quotas of {}: the VM no longer exists", text));
}

int run(Context& context, const QuotaOptions& options) {
  const auto location = context.source.configured_location();
  if (!location) return report(context, location.error());
  std::optional<DomId> domid;
  if (!options.domain.empty()) {
    const auto found = find_domid(context, options.domain);
    if (!found) return report(context, found.error());
    domid = *found;
  }
  const auto domains = client::query_domain_usage(location->socket, domid);
  if (!domains) return report(context, domains.error());
  if (domains->empty()) {
    print_error(fmt::format("no quota usage for dom{}: it owns no nodes and is not connected",
                            domid.value_or(0)));
    return kExitFailure;
  }
  const auto store = client::open_store(location->socket);
  const DetailsReader details_reader(context, location->socket, domid.has_value());
  for (const client::DomainUsage& domain : *domains) {
    // An entry without a ring may belong to an earlier instance, which had a different name.
    const std::string name =
        store && domain.has_quotas ? client::read_domain_name(store->get(), domain.domid) : "";
    const GuestDetails details = details_reader.read(domain);
    const auto advice = collect_advice(context, domain, name);
    if (context.json()) {
      context.out.write(json_line("quota", quota_json(domain, name, advice, details)));
    } else {
      write_table(context.out, domain, name, advice);
      write_details(context.out, domain, details);
    }
  }
  return kExitOk;
}

}  // namespace

Command quota_command() {
  Command command(
      "quota",
      "Show each domain's resource usage and quotas\n\n"
      "For each resource, shows the current usage, the limit, the peak usage and how often the "
      "quota was exceeded since the daemon started. For a single VM, also shows which subtrees "
      "contain its nodes, and its most recent refused requests.");
  QuotaOptions& options = command.runs<QuotaOptions>(run);
  command.add("VM", &options.domain, "Domain to show (default: all)");
  command.use_pager();
  command.declare(kReadsHost.claiming(Claim::kOwnStatus));
  command.examples = {"vxs quota", "vxs quota web1"};
  return command;
}

}  // namespace vxs::tools
