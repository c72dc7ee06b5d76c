#include <limits>

#include "daemon/server/handlers/handlers.hh"
#include "protocol/arguments.hh"
#include "protocol/path.hh"
#include "store/base/result.hh"

namespace vxs::daemon {
namespace {

using protocol::EmptyDomId;
using protocol::ErrorCode;

Result<DomId, ErrorCode> parse_domid_argument(const Request& request, EmptyDomId empty) {
  const auto argument = VXS_TRY(protocol::one_argument(request.payload));
  return protocol::parse_domid(argument, empty);
}

/// Parses the domid of RELEASE or RESUME. B15 specifies the order of the checks: the argument is
/// valid, the domain is not permanent, and it has been introduced.
Result<DomId, ErrorCode> parse_introduced_guest(HandlerContext& context, const Request& request) {
  const auto domid = parse_domid_argument(request, EmptyDomId::kReject);
  if (!domid) return domid;
  const Domains& domains = context.domains;
  if (domains.is_permanent(*domid)) return tl::unexpected(ErrorCode::kInval);  // F12, L16
  if (!domains.is_introduced(*domid)) return tl::unexpected(ErrorCode::kNoent);
  return domid;
}

/// Builds the reply to a request that modifies domains or quotas. The reply is held until the
/// request's records are durable, even if the request failed partway.
Reply change_reply(const Result<void, ErrorCode>& result) {
  Reply reply = result ? reply_data() : reply_error(result.error());
  reply.from_head = true;
  return reply;
}

/// Marks a reply that depends on domain or quota state, so that it is held until that state is
/// durable.
Reply held_until_durable(Reply reply) {
  reply.from_head = true;
  return reply;
}

Reply text_reply(HandlerContext& context, std::string_view text) {
  context.scratch.assign(text);
  context.scratch.push_back('\0');
  return reply_data(context.scratch);
}

Result<std::uint32_t, ErrorCode> parse_quota_value(std::string_view text) {
  const auto value = protocol::parse_decimal(text, config::kQuotaValueMax);
  if (!value) return tl::unexpected(ErrorCode::kInval);
  return static_cast<std::uint32_t>(*value);
}

}  // namespace

Reply handle_introduce(HandlerContext& context, const Request& request) {
  const auto strings = protocol::split_strings<3>(request.payload);
  if (strings.count < 3) return reply_error(ErrorCode::kInval);
  const auto domid = protocol::parse_domid(strings.items[0], EmptyDomId::kReject);
  if (!domid) return reply_error(domid.error());
  // Both numbers are parsed leniently. The frame number is stored but not used (A22).
  const std::int64_t gfn = protocol::parse_lenient(strings.items[1]);
  const std::int64_t port = protocol::parse_lenient(strings.items[2]);
  if (port <= 0 || port > std::numeric_limits<Port>::max()) return reply_error(ErrorCode::kInval);
  return change_reply(context.lifecycle.introduce(*domid, static_cast<std::uint64_t>(gfn),
                                                  static_cast<Port>(port)));
}

Reply handle_release(HandlerContext& context, const Request& request) {
  const auto domid = parse_introduced_guest(context, request);
  return domid ? change_reply(context.remover.release(*domid)) : reply_error(domid.error());
}

Reply handle_resume(HandlerContext& context, const Request& request) {
  const auto domid = parse_introduced_guest(context, request);
  return domid ? change_reply(context.introduced.resume(*domid)) : reply_error(domid.error());
}

Reply handle_set_target(HandlerContext& context, const Request& request) {
  const auto strings = protocol::split_strings<2>(request.payload);
  if (strings.count < 2) return reply_error(ErrorCode::kInval);
  const auto domid = protocol::parse_domid(strings.items[0], EmptyDomId::kReject);
  if (!domid) return reply_error(domid.error());
  const auto target = protocol::parse_domid(strings.items[1], EmptyDomId::kReject);
  if (!target) return reply_error(target.error());
  if (context.remover.is_dead(*target)) return reply_error(ErrorCode::kNoent);
  return change_reply(context.introduced.set_target(*domid, *target));
}

Reply handle_is_domain_introduced(HandlerContext& context, const Request& request) {
  const auto domid = parse_domid_argument(request, EmptyDomId::kReject);
  if (!domid) return reply_error(domid.error());
  const bool introduced = *domid == kDomIdSelf || context.domains.is_introduced(*domid);
  return held_until_durable(text_reply(context, introduced ? "T" : "F"));
}

Reply handle_get_domain_path(HandlerContext& context, const Request& request) {
  const auto domid = parse_domid_argument(request, EmptyDomId::kIsZero);
  if (!domid) return reply_error(domid.error());
  context.scratch.clear();
  protocol::append_domain_path(*domid, context.scratch);
  context.scratch.push_back('\0');
  return reply_data(context.scratch);
}

Reply handle_get_feature(HandlerContext& context, const Request& request) {
  if (request.payload.empty()) {
    return text_reply(context, std::to_string(request.connection.peer().features));
  }
  if (!request.connection.caller().privileged) return reply_error(ErrorCode::kAcces);
  const auto strings = protocol::split_strings<1>(request.payload);
  if (strings.count != 1) return reply_error(ErrorCode::kInval);
  const auto domid = protocol::parse_domid(strings.items[0], EmptyDomId::kIsZero);
  if (!domid) return reply_error(domid.error());
  const auto domain = context.lifecycle.ensure_known(*domid, Lifecycle::VerifyIdentity::kNo);
  if (!domain) return reply_error(domain.error());
  return held_until_durable(
      text_reply(context, std::to_string((*domain)->features.value_or(kOfferedFeatures))));
}

Reply handle_set_feature(HandlerContext& context, const Request& request) {
  const auto strings = protocol::split_strings<2>(request.payload);
  if (strings.count != 2) return reply_error(ErrorCode::kInval);
  const auto domid = protocol::parse_domid(strings.items[0], EmptyDomId::kReject);
  if (!domid) return reply_error(domid.error());
  const auto value = protocol::parse_decimal(strings.items[1], ~std::uint32_t{0});
  if (!value) return reply_error(ErrorCode::kInval);
  const auto domain = context.lifecycle.ensure_known(*domid, Lifecycle::VerifyIdentity::kYes);
  if (!domain) return held_until_durable(reply_error(domain.error()));
  if (context.domains.is_introduced(*domid))
    return held_until_durable(reply_error(ErrorCode::kBusy));
  if ((*value & ~std::uint64_t{kOfferedFeatures}) != 0)
    return held_until_durable(reply_error(ErrorCode::kInval));
  const store::DomainFeatures change{.domid = *domid,
                                     .features = static_cast<std::uint32_t>(*value)};
  return change_reply(context.recorder.record(change, Completes::kRequest));
}

Reply handle_get_quota(HandlerContext& context, const Request& request) {
  if (request.payload.empty()) {
    std::string names;
    for (const auto& info : config::quota_infos()) {
      if (!names.empty()) names.push_back(' ');
      names.append(info.name);
    }
    return text_reply(context, names);
  }
  const auto strings = protocol::split_strings<2>(request.payload);
  if (strings.count < 1 || strings.count > 2) return reply_error(ErrorCode::kInval);
  config::QuotaSettings settings = context.domains.global_quotas();
  if (strings.count == 2) {
    const auto domid = protocol::parse_domid(strings.items[0], EmptyDomId::kReject);
    if (!domid) return reply_error(domid.error());
    const auto domain = context.lifecycle.ensure_known(*domid, Lifecycle::VerifyIdentity::kNo);
    if (!domain) return reply_error(domain.error());
    settings = context.domains.quotas_of(**domain);
  }
  const auto quota = config::quota_from_name(strings.items[strings.count - 1]);
  if (!quota) return reply_error(ErrorCode::kInval);
  return held_until_durable(text_reply(context, std::to_string(settings[*quota])));
}

Reply handle_set_quota(HandlerContext& context, const Request& request) {
  const auto strings = protocol::split_strings<3>(request.payload);
  if (strings.count < 2 || strings.count > 3) return reply_error(ErrorCode::kInval);
  std::optional<DomId> domid;
  if (strings.count == 3) {
    const auto parsed = protocol::parse_domid(strings.items[0], EmptyDomId::kReject);
    if (!parsed) return reply_error(parsed.error());
    const auto domain = context.lifecycle.ensure_known(*parsed, Lifecycle::VerifyIdentity::kNo);
    if (!domain) return held_until_durable(reply_error(domain.error()));
    domid = *parsed;
  }
  const auto quota = config::quota_from_name(strings.items[strings.count - 2]);
  if (!quota) return held_until_durable(reply_error(ErrorCode::kInval));
  const auto value = parse_quota_value(strings.items[strings.count - 1]);
  if (!value) return held_until_durable(reply_error(value.error()));
  return change_reply(domid ? context.quotas.set_quota(domid, *quota, *value)
                            : context.quotas.set_quota_for_new_domains(*quota, *value));
}

Reply handle_control(HandlerContext& context, const Request& request) {
  const Seq before = context.journal.last_seq();
  auto outcome = context.control.run(request.connection, request.header, request.payload);
  if (!outcome) return Reply{.data = {}, .sent = true};  // the reply is deferred
  auto& result = *outcome;
  Reply reply = reply_error(result ? ErrorCode::kInval : result.error());
  if (result) {
    context.scratch = std::move(*result);
    context.scratch.push_back('\0');
    reply = reply_data(context.scratch);
  }
  reply.from_head = context.journal.last_seq() != before;
  return reply;
}

}  // namespace vxs::daemon
