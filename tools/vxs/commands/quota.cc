// `vxs quota`: shows the resource usage and quotas of each domain.
#include "tools/vxs/commands/quota.hh"

#include <fmt/format.h>

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/client/query/open_store.hh"
#include "daemon/client/query/queries.hh"
#include "store/base/numbers.hh"
#include "store/base/result.hh"
#include "tools/vxs/commands/commands.hh"
#include "tools/vxs/context/exit_code.hh"
#include "tools/vxs/health/usage_format.hh"
#include "tools/vxs/output/json.hh"

namespace vxs::tools {
namespace {

/// Returns advice if the domain exceeded the quota or reached 90% of it, otherwise "".
std::string quota_advice(const std::string& label, const client::ResourceUsage& resource) {
  if (resource.limit == 0) return {};
  const std::uint64_t suggested = resource.limit * 2;
  if (resource.exceeded_count != 0) {
    return fmt::format("{}. If you trust this guest, raise the quota to {}.",
                       format_quota_exceeded(label, resource), suggested);
  }
  if (resource.peak * 10 < resource.limit * 9) return {};
  return fmt::format("{} came close to its '{}' quota: {} of {}. Consider raising it to {}.", label,
                     resource.name, format_amount(resource, resource.peak),
                     format_amount(resource, resource.limit), suggested);
}

std::vector<std::string> collect_advice(const client::DomainUsage& domain,
                                        const std::string& name) {
  std::vector<std::string> messages;
  for (const client::ResourceUsage& resource : domain.resources) {
    if (auto message = quota_advice(domain_label(domain.domid, name), resource); !message.empty()) {
      messages.push_back(std::move(message));
    }
  }
  return messages;
}

Json quota_json(const client::DomainUsage& domain, const std::string& name) {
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
  json["advice"] = collect_advice(domain, name);
  return json;
}

void write_table(Output& out, const client::DomainUsage& domain, const std::string& name) {
  out.write(Colour::kBold, domain_label(domain.domid, name));
  if (!domain.has_quotas) out.write("  (no quotas: not a connected guest)");
  for (const auto& reason : domain.throttle_reasons) {
    out.write(Colour::kRed, fmt::format("  throttled: {}", printable(reason)));
  }
  out.write(fmt::format("\n  {:<18} {:>10} {:>10} {:>10} {:>8}\n", "QUOTA", "USED", "LIMIT", "PEAK",
                        "EXCEEDED"));
  for (const client::ResourceUsage& resource : domain.resources) {
    const std::string limit = resource.limit == 0 ? "-" : format_amount(resource, resource.limit);
    out.write(resource.exceeded_count == 0 ? Colour::kNone : Colour::kRed,
              fmt::format("  {:<18} {:>10} {:>10} {:>10} {:>8}\n", printable(resource.name),
                          format_amount(resource, resource.used), limit,
                          format_amount(resource, resource.peak), resource.exceeded_count));
  }
  for (const auto& message : collect_advice(domain, name))
    out.write("  " + printable(message) + "\n");
}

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

}  // namespace

int run(Context& context, const QuotaOptions& options) {
  const auto location = resolve_location(context.common);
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
  for (const client::DomainUsage& domain : *domains) {
    // An entry without a ring may belong to an earlier instance, which had a different name.
    const std::string name =
        store && domain.has_quotas ? client::read_domain_name(store->get(), domain.domid) : "";
    if (context.json()) {
      context.out.write(json_line("quota", quota_json(domain, name)));
    } else {
      write_table(context.out, domain, name);
    }
  }
  return kExitOk;
}

Command quota_command() {
  Command command(
      "quota",
      "Show each domain's resource usage and quotas\n\n"
      "For each resource, shows the current usage, the limit, the peak usage and how often the "
      "quota was exceeded since the daemon started.");
  QuotaOptions& options = command.runs<QuotaOptions>(run);
  command.add("VM", &options.domain, "Domain to show (default: all)");
  command.use_pager();
  command.examples = {"vxs quota", "vxs quota web1"};
  return command;
}

}  // namespace vxs::tools
