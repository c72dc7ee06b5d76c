#include "daemon/server/execution/refusal_recorder.hh"

#include <string_view>

#include "protocol/path.hh"
#include "protocol/wire.hh"

namespace vxs::daemon {
namespace {

/// An upper bound on the size of a RequestRefused record.
constexpr std::uint64_t kMaxRefusalRecordBytes = RefusalLimiter::kMaxPathBytes + 200;
/// Covers the first two repeat intervals of a RefusalLimiter, which are 1 s and 4 s.
constexpr unsigned kUrgentTicks = 22;

/// Returns the canonical path of the request, or "" if it has no valid path. An overlong path is
/// truncated first, so that a request that exceeds the path-max quota still has one.
std::string_view refused_path(const Request& request, std::string& scratch) {
  using protocol::MessageType;
  const MessageType type = request.type();
  const bool has_path = reads_node(type) || type == MessageType::kWrite ||
                        type == MessageType::kMkdir || type == MessageType::kRm ||
                        type == MessageType::kSetPerms || type == MessageType::kWatch ||
                        type == MessageType::kUnwatch;
  if (!has_path) return {};
  std::string_view raw = request.payload.substr(0, RefusalLimiter::kMaxPathBytes);
  raw = raw.substr(0, raw.find('\0'));
  if (raw.size() > 1 && raw.ends_with('/')) raw.remove_suffix(1);
  const protocol::PathContext context{.base_domid = request.connection.caller().domid,
                                      .allow_special = true};
  return protocol::canonicalize_path(raw, context, scratch).value_or(std::string_view());
}

}  // namespace

void RefusalRecorder::on_error(const Request& request, protocol::ErrorCode error) {
  Account* const account = request.connection.account.get();
  const bool is_denial =
      error == protocol::ErrorCode::kAcces || error == protocol::ErrorCode::kPerm;
  const bool is_refusal = account != nullptr && (is_denial || account->quota_hit());
  counters_.count_error(*request.connection.counters, is_refusal);
  if (!is_refusal) return;
  account->add_refusal({.request = request.type(), .error = error, .quota = account->quota_hit()},
                       refused_path(request, path_scratch_));
  record_due(*account);
  urgent_ticks_ = kUrgentTicks;
}

void RefusalRecorder::tick() {
  if (urgent_ticks_ != 0) --urgent_ticks_;
  accounts_.visit_pending_refusals([this](Account& account) {
    crashes_.run(account.owner().domid, Work::kServing, [&] { record_due(account); });
  });
}

void RefusalRecorder::record_due(Account& account) {
  const std::int64_t now = clock_.monotonic_us();
  const store::Journal& journal = log_.journal();
  while (!journal.failing() && accounts_.check_space(account, kMaxRefusalRecordBytes,
                                                     journal.bytes()) == Accounts::Space::kFits) {
    const auto event = account.take_due_refusal(now);
    if (!event) return;
    const RefusalCause& cause = event->cause;
    // The guest's reply does not depend on this record, so a failure only loses the evidence.
    (void)recorder_.record(
        store::RequestRefused{
            .domid = account.owner().domid,
            .incarnation = account.owner().incarnation,
            .request = protocol::message_name(cause.request),
            .error = protocol::error_name(cause.error),
            .path = event->path,
            .quota = cause.quota ? config::quota_info(cause.quota->quota).name : std::string_view(),
            .limit = cause.quota ? cause.quota->limit : 0,
            .count = event->count},
        Completes::kStep);
  }
}

}  // namespace vxs::daemon
