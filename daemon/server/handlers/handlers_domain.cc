#include <limits>

#include "daemon/server/handlers/handlers.hh"
#include "daemon/server/server.hh"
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
Result<DomId, ErrorCode> parse_introduced_guest(Server& server, const Request& request) {
  const auto domid = parse_domid_argument(request, EmptyDomId::kReject);
  if (!domid) return domid;
  const Domains& domains = server.domains();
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

Reply text_reply(Server& server, std::string_view text) {
  server.scratch().assign(text);
  server.scratch().push_back('\0');
  return reply_data(server.scratch());
}

Result<std::uint32_t, ErrorCode> parse_quota_value(std::string_view text) {
  const auto value = protocol::parse_decimal(text, config::kQuotaValueMax);
  if (!value) return tl::unexpected(ErrorCode::kInval);
  return static_cast<std::uint32_t>(*value);
}

}  // namespace

Reply handle_introduce(Server& server, const Request& request) {
  const auto strings = protocol::split_strings<3>(request.payload);
  if (strings.count < 3) return reply_error(ErrorCode::kInval);
  const auto domid = protocol::parse_domid(strings.items[0], EmptyDomId::kReject);
  if (!domid) return reply_error(domid.error());
  // Both numbers are parsed leniently. The frame number is stored but not used (A22).
  const std::int64_t gfn = protocol::parse_lenient(strings.items[1]);
  const std::int64_t port = protocol::parse_lenient(strings.items[2]);
  if (port <= 0 || port > std::numeric_limits<Port>::max()) return reply_error(ErrorCode::kInval);
  return change_reply(server.lifecycle().introduce(*domid, static_cast<std::uint64_t>(gfn),
                                                   static_cast<Port>(port)));
}

Reply handle_release(Server& server, const Request& request) {
  const auto domid = parse_introduced_guest(server, request);
  return domid ? change_reply(server.lifecycle().release(*domid)) : reply_error(domid.error());
}

Reply handle_resume(Server& server, const Request& request) {
  const auto domid = parse_introduced_guest(server, request);
  return domid ? change_reply(server.lifecycle().resume(*domid)) : reply_error(domid.error());
}

Reply handle_set_target(Server& server, const Request& request) {
  const auto strings = protocol::split_strings<2>(request.payload);
  if (strings.count < 2) return reply_error(ErrorCode::kInval);
  const auto domid = protocol::parse_domid(strings.items[0], EmptyDomId::kReject);
  if (!domid) return reply_error(domid.error());
  const auto target = protocol::parse_domid(strings.items[1], EmptyDomId::kReject);
  if (!target) return reply_error(target.error());
  return change_reply(server.lifecycle().set_target(*domid, *target));
}

Reply handle_is_domain_introduced(Server& server, const Request& request) {
  const auto domid = parse_domid_argument(request, EmptyDomId::kReject);
  if (!domid) return reply_error(domid.error());
  const bool introduced = *domid == kDomIdSelf || server.domains().is_introduced(*domid);
  return held_until_durable(text_reply(server, introduced ? "T" : "F"));
}

Reply handle_get_domain_path(Server& server, const Request& request) {
  const auto domid = parse_domid_argument(request, EmptyDomId::kIsZero);
  if (!domid) return reply_error(domid.error());
  server.scratch().clear();
  protocol::append_domain_path(*domid, server.scratch());
  server.scratch().push_back('\0');
  return reply_data(server.scratch());
}

Reply handle_get_feature(Server& server, const Request& request) {
  if (request.payload.empty()) {
    return text_reply(server, std::to_string(request.connection.peer().features));
  }
  if (!request.connection.caller().privileged) return reply_error(ErrorCode::kAcces);
  const auto strings = protocol::split_strings<1>(request.payload);
  if (strings.count != 1) return reply_error(ErrorCode::kInval);
  const auto domid = protocol::parse_domid(strings.items[0], EmptyDomId::kIsZero);
  if (!domid) return reply_error(domid.error());
  const auto domain = server.lifecycle().ensure_known(*domid, Lifecycle::VerifyIdentity::kNo);
  if (!domain) return reply_error(domain.error());
  return held_until_durable(
      text_reply(server, std::to_string((*domain)->features.value_or(kOfferedFeatures))));
}

Reply handle_set_feature(Server& server, const Request& request) {
  const auto strings = protocol::split_strings<2>(request.payload);
  if (strings.count != 2) return reply_error(ErrorCode::kInval);
  const auto domid = protocol::parse_domid(strings.items[0], EmptyDomId::kReject);
  if (!domid) return reply_error(domid.error());
  const auto value = protocol::parse_decimal(strings.items[1], ~std::uint32_t{0});
  if (!value) return reply_error(ErrorCode::kInval);
  const auto domain = server.lifecycle().ensure_known(*domid, Lifecycle::VerifyIdentity::kYes);
  if (!domain) return held_until_durable(reply_error(domain.error()));
  if (server.domains().is_introduced(*domid))
    return held_until_durable(reply_error(ErrorCode::kBusy));
  if ((*value & ~std::uint64_t{kOfferedFeatures}) != 0)
    return held_until_durable(reply_error(ErrorCode::kInval));
  return change_reply(server.lifecycle().set_features(*domid, static_cast<std::uint32_t>(*value)));
}

Reply handle_get_quota(Server& server, const Request& request) {
  if (request.payload.empty()) {
    std::string names;
    for (const auto& info : config::quota_infos()) {
      if (!names.empty()) names.push_back(' ');
      names.append(info.name);
    }
    return text_reply(server, names);
  }
  const auto strings = protocol::split_strings<2>(request.payload);
  if (strings.count < 1 || strings.count > 2) return reply_error(ErrorCode::kInval);
  config::QuotaSettings settings = server.domains().global_quotas();
  if (strings.count == 2) {
    const auto domid = protocol::parse_domid(strings.items[0], EmptyDomId::kReject);
    if (!domid) return reply_error(domid.error());
    const auto domain = server.lifecycle().ensure_known(*domid, Lifecycle::VerifyIdentity::kNo);
    if (!domain) return reply_error(domain.error());
    settings = server.domains().quotas_of(**domain);
  }
  const auto quota = config::quota_from_name(strings.items[strings.count - 1]);
  if (!quota) return reply_error(ErrorCode::kInval);
  return held_until_durable(text_reply(server, std::to_string(settings[*quota])));
}

Reply handle_set_quota(Server& server, const Request& request) {
  const auto strings = protocol::split_strings<3>(request.payload);
  if (strings.count < 2 || strings.count > 3) return reply_error(ErrorCode::kInval);
  std::optional<DomId> domid;
  if (strings.count == 3) {
    const auto parsed = protocol::parse_domid(strings.items[0], EmptyDomId::kReject);
    if (!parsed) return reply_error(parsed.error());
    const auto domain = server.lifecycle().ensure_known(*parsed, Lifecycle::VerifyIdentity::kNo);
    if (!domain) return held_until_durable(reply_error(domain.error()));
    domid = *parsed;
  }
  const auto quota = config::quota_from_name(strings.items[strings.count - 2]);
  if (!quota) return held_until_durable(reply_error(ErrorCode::kInval));
  const auto value = parse_quota_value(strings.items[strings.count - 1]);
  if (!value) return held_until_durable(reply_error(value.error()));
  return change_reply(server.lifecycle().set_quota(domid, *quota, *value));
}

Reply handle_control(Server& server, const Request& request) {
  const Seq before = server.journal().last_seq();
  auto outcome = server.control().run(request.connection, request.header, request.payload);
  if (!outcome) return Reply{.data = {}, .sent = true};  // the reply is deferred
  auto& result = *outcome;
  Reply reply = reply_error(result ? ErrorCode::kInval : result.error());
  if (result) {
    server.scratch() = std::move(*result);
    server.scratch().push_back('\0');
    reply = reply_data(server.scratch());
  }
  reply.from_head = server.journal().last_seq() != before;
  return reply;
}

}  // namespace vxs::daemon
