// vxs quota
#include <fmt/format.h>

#include <charconv>
#include <iostream>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "tools/vxs/commands.hh"
#include "tools/vxs/domain_use.hh"
#include "tools/vxs/exit_code.hh"
#include "tools/vxs/json.hh"

namespace vxs::tools {
namespace {

/// What to do about a resource, if anything.
std::string advice(const DomainUse& domain, const Resource& resource) {
  if (resource.limit == 0) return {};
  const std::uint64_t suggested = resource.limit * 2;
  if (resource.refused != 0) {
    return fmt::format(
        "domain {} was stopped by {} ({}) {} times, last {}: if it is to be trusted with more, "
        "raise "
        "{} to {}",
        domain.domid, resource.name, resource.limit, resource.refused,
        reader::format_local_time(
            static_cast<std::int64_t>(resource.refused_us / 1'000'000 * 1'000'000)),
        resource.name, suggested);
  }
  if (resource.highest * 10 < resource.limit * 9) return {};
  return fmt::format("domain {} came close to {}: {} of {}; consider {}", domain.domid,
                     resource.name, resource.highest, resource.limit, suggested);
}

std::vector<std::string> all_advice(const DomainUse& domain) {
  std::vector<std::string> sentences;
  for (const Resource& resource : domain.resources) {
    if (auto sentence = advice(domain, resource); !sentence.empty()) {
      sentences.push_back(std::move(sentence));
    }
  }
  return sentences;
}

Json json_of(const DomainUse& domain) {
  Json resources = Json::array();
  for (const Resource& resource : domain.resources) {
    resources.push_back(
        {{"name", resource.name},
         {"now", resource.now},
         {"limit", resource.limit == 0 ? Json() : Json(resource.limit)},
         {"highest", resource.highest},
         {"refused", resource.refused},
         {"refused_us", resource.refused == 0 ? Json() : Json(resource.refused_us)}});
  }
  return {{"domid", domain.domid},
          {"limited", domain.limited},
          {"paused", domain.paused},
          {"resources", std::move(resources)},
          {"advice", all_advice(domain)}};
}

void write_table(Output& out, const DomainUse& domain) {
  out.write(Colour::kBold, fmt::format("domain {}", domain.domid));
  if (!domain.limited) out.write("  (no limits: not a guest with a ring)");
  for (const auto& reason : domain.paused) {
    out.write(Colour::kRed, fmt::format("  resting: {}", printable(reason)));
  }
  out.write(fmt::format("\n  {:<18} {:>10} {:>10} {:>10} {:>8}\n", "", "now", "limit", "highest",
                        "stopped"));
  for (const Resource& resource : domain.resources) {
    const std::string limit = resource.limit == 0 ? "-" : std::to_string(resource.limit);
    out.write(resource.refused == 0 ? Colour::kNone : Colour::kRed,
              fmt::format("  {:<18} {:>10} {:>10} {:>10} {:>8}\n", printable(resource.name),
                          resource.now, limit, resource.highest, resource.refused));
  }
  for (const auto& sentence : all_advice(domain)) out.write("  " + printable(sentence) + "\n");
}

/// Only history knows names; a number needs none.
reader::ReadResult<DomId> find_domid(const Context& context, const std::string& text) {
  DomId domid = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), domid);
  if (error == std::errc{} && end == text.data() + text.size()) return domid;
  const auto repository = open_history(context);
  if (!repository) return tl::make_unexpected(repository.error());
  const auto vm = find_vm(*repository, text);
  if (!vm) return tl::make_unexpected(vm.error());
  const auto now = repository->main_head();
  if (!now) return tl::make_unexpected(now.error());
  const auto tree = tree_at(*repository, *now, Place{.path = "/", .vm = *vm});
  if (!tree) return tl::make_unexpected(tree.error());
  if (!tree->root().is_null()) return vm->domid;
  return reader::not_found(text + " is gone: only what is there has quotas");
}

}  // namespace

int run(Context& context, const QuotaOptions& options) {
  const auto location = locate(context.common);
  if (!location) return report(context, location.error());
  std::optional<DomId> domid;
  if (!options.domain.empty()) {
    const auto found = find_domid(context, options.domain);
    if (!found) return report(context, found.error());
    domid = *found;
  }
  const auto domains = ask_domain_uses(location->socket, domid);
  if (!domains) return report(context, {reader::ReadError::Kind::kUnreadable, domains.error()});
  if (domains->empty()) {
    std::cerr << "vxs: that domain owns nothing and has no ring\n";
    return kExitFinding;
  }
  for (const DomainUse& domain : *domains) {
    if (context.json()) {
      context.out.write(json_line("quota", json_of(domain)));
    } else {
      write_table(context.out, domain);
    }
  }
  return kExitOk;
}

}  // namespace vxs::tools
