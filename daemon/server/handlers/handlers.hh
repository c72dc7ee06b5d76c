// The parsers and handlers for all message types, with one source file per group. Requests are
// dispatched to them through the table in handler_table.cc.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "daemon/server/connection/connection.hh"
#include "daemon/server/connection/request.hh"
#include "daemon/server/control/control.hh"
#include "daemon/server/delivery/delivery.hh"
#include "daemon/server/domains/domains.hh"
#include "daemon/server/execution/state_recorder.hh"
#include "daemon/server/execution/transactions.hh"
#include "daemon/server/lifecycle/lifecycle.hh"
#include "daemon/server/lifecycle/quota_setter.hh"
#include "protocol/error.hh"
#include "store/base/result.hh"
#include "store/journal/journal.hh"
#include "transactions/head.hh"
#include "transactions/operation.hh"

namespace vxs::daemon {

/// The components that parsers and handlers use, and their buffers.
struct HandlerContext {
  transactions::Head& head;
  const Domains& domains;
  const store::Journal& journal;
  Delivery& delivery;
  Transactions& transactions;
  StateRecorder& recorder;
  Lifecycle& lifecycle;
  IntroducedDomains& introduced;
  DomainRemover& remover;
  QuotaSetter& quotas;
  const Control& control;

  // Scratch buffers, reused by every request. They carry no state between requests.
  std::string scratch{};       ///< the data of the reply
  std::string path_scratch{};  ///< see canonical_path()

  /// Calls Connection::canonical_path(). The result may point into a buffer that the next call
  /// overwrites.
  [[nodiscard]] Result<std::string_view, protocol::ErrorCode> canonical_path(
      const Connection& connection, std::string_view raw, PathKinds kinds) {
    // Call global_quotas() only if its result is needed, because it rebuilds all quota settings.
    const bool use_global_limit = !connection.caller().privileged && connection.account == nullptr;
    const std::uint32_t limit =
        use_global_limit ? domains.global_quotas()[config::Quota::kPathMax] : 0;
    return connection.canonical_path(raw, kinds, limit, path_scratch);
  }
};

/// Requests that operate on the tree have a parser, which converts the payload to an Operation. All
/// other requests have a handler, which both parses and executes them. Both validate the request in
/// the order given by its conformance item.
using ParseResult = Result<transactions::Operation, protocol::ErrorCode>;
using Parser = ParseResult (*)(HandlerContext& context, const Request& request);
using Handler = Reply (*)(HandlerContext& context, const Request& request);

struct HandlerEntry {
  Parser parser = nullptr;
  Handler handler = nullptr;
  bool privileged = false;    ///< unprivileged callers get EACCES before any other check (B0.3)
  bool transactional = true;  ///< header.tx_id is looked up; false for WATCH and UNWATCH (B0.1)
};

/// Returns the entry for the request's type and sets `request.branch`. On failure, returns the
/// error to reply with, such as kNosys for an unknown type.
[[nodiscard]] Result<HandlerEntry, protocol::ErrorCode> find_handler(Request& request);

// handlers_store.cc (B1..B8)
ParseResult parse_read(HandlerContext& context, const Request& request);
ParseResult parse_write(HandlerContext& context, const Request& request);
ParseResult parse_mkdir(HandlerContext& context, const Request& request);
ParseResult parse_rm(HandlerContext& context, const Request& request);
ParseResult parse_directory(HandlerContext& context, const Request& request);
ParseResult parse_directory_part(HandlerContext& context, const Request& request);
ParseResult parse_get_perms(HandlerContext& context, const Request& request);
ParseResult parse_set_perms(HandlerContext& context, const Request& request);

// handlers_watch.cc (B9..B11)
Reply handle_watch(HandlerContext& context, const Request& request);
Reply handle_unwatch(HandlerContext& context, const Request& request);
Reply handle_reset_watches(HandlerContext& context, const Request& request);

// handlers_transaction.cc (B12, B13)
Reply handle_transaction_start(HandlerContext& context, const Request& request);
Reply handle_transaction_end(HandlerContext& context, const Request& request);

// handlers_domain.cc (B14..B22, H1)
Reply handle_introduce(HandlerContext& context, const Request& request);
Reply handle_release(HandlerContext& context, const Request& request);
Reply handle_resume(HandlerContext& context, const Request& request);
Reply handle_set_target(HandlerContext& context, const Request& request);
Reply handle_is_domain_introduced(HandlerContext& context, const Request& request);
Reply handle_get_domain_path(HandlerContext& context, const Request& request);
Reply handle_get_feature(HandlerContext& context, const Request& request);
Reply handle_set_feature(HandlerContext& context, const Request& request);
Reply handle_get_quota(HandlerContext& context, const Request& request);
Reply handle_set_quota(HandlerContext& context, const Request& request);
Reply handle_control(HandlerContext& context, const Request& request);

}  // namespace vxs::daemon
