#include "daemon/server/quotas/refusal_limiter.hh"

#include <algorithm>
#include <tuple>
#include <utility>

#include "daemon/server/common/request_counters.hh"
#include "store/base/text.hh"
#include "store/xen/paths.hh"

namespace vxs::daemon {
namespace {

constexpr std::int64_t kFirstRepeatIntervalUs = 1'000'000;
constexpr std::int64_t kRepeatIntervalFactor = 4;
/// A denial that never stops is recorded hourly. A quota hit is recorded once per period instead,
/// because any of its repeats may be the cause of a new failure.
constexpr std::int64_t kMaxDenialIntervalUs = 3'600'000'000;

/// Returns the directory below any domain's path that contains `path`, if it is one through which
/// devices and shutdowns are negotiated. Returns "" otherwise.
std::string_view area_of(std::string_view path) noexcept {
  if (!consume_prefix(path, xen::kDomainPrefix)) return {};
  consume_until(path, '/');
  const std::string_view directory = consume_until(path, '/');
  for (const std::string_view area : {"device", "backend", "control", "error"}) {
    if (directory == area) return area;
  }
  return {};
}

}  // namespace

RefusalLimiter::Class& RefusalLimiter::class_of(const RefusalCause& cause, std::string_view path,
                                                std::int64_t now_us) {
  // Drivers and `xl devd` routinely read and remove the nodes of a device that is already gone.
  const bool is_routine = reads_node(cause.request) || cause.request == protocol::MessageType::kRm;
  Kind kind = is_routine ? Kind::kReadOrRemoval : Kind::kOtherDenial;
  if (cause.quota) kind = Kind::kQuota;
  const std::string_view area = area_of(path);
  for (Class& known : classes_) {
    if (known.kind == kind && known.area == area) return known;
  }
  return classes_.emplace_back(Class{.kind = kind, .area = area, .full_us = now_us});
}

void RefusalLimiter::add(const RefusalCause& cause, std::string_view path, std::int64_t now_us) {
  path = path.substr(0, kMaxPathBytes);
  Class& group = class_of(cause, path, now_us);
  std::vector<Entry>& entries = group.entries;
  auto entry = std::ranges::find_if(entries, [&](const Entry& known) {
    return known.pending.cause == cause && known.pending.path == path;
  });
  if (entry == entries.end()) {
    entry = entries.size() < kBurst
                ? entries.emplace(entries.end())
                : std::ranges::min_element(entries, {}, &Entry::last_refusal_us);
    entry->pending.cause = cause;
    entry->pending.path = path;
    entry->interval_us = 0;
  } else if (now_us - entry->last_refusal_us >= group.period_us()) {
    entry->interval_us = 0;
  }
  entry->last_refusal_us = now_us;
  ++entry->pending.count;
  ++pending_count_;
}

RefusalLimiter::Entry* RefusalLimiter::Class::find_due(std::int64_t now_us) noexcept {
  constexpr auto kTokens = static_cast<std::int64_t>(kBurst);
  const std::int64_t period = period_us();
  const std::int64_t tokens =
      kTokens - (std::max<std::int64_t>(full_us - now_us, 0) + period - 1) / period;
  const auto priority = [](const Entry& entry) {
    return std::tuple(entry.interval_us != 0, entry.last_event_us);
  };
  Entry* best = nullptr;
  for (Entry& entry : entries) {
    if (entry.pending.count == 0) continue;
    const bool has_waited = now_us - entry.last_event_us >= entry.interval_us ||
                            now_us - entry.last_refusal_us >= period;
    const bool is_due = entry.interval_us == 0 ? tokens > 0 : has_waited && tokens > kTokens / 2;
    if (is_due && (best == nullptr || priority(entry) < priority(*best))) best = &entry;
  }
  return best;
}

std::optional<RefusalLimiter::Event> RefusalLimiter::take_due(std::int64_t now_us) {
  if (!has_pending()) return std::nullopt;
  for (Class& group : classes_) {
    Entry* const entry = group.find_due(now_us);
    if (entry == nullptr) continue;
    group.full_us = std::max(group.full_us, now_us) + group.period_us();
    entry->last_event_us = now_us;
    entry->interval_us =
        std::clamp(entry->interval_us * kRepeatIntervalFactor, kFirstRepeatIntervalUs,
                   group.kind == Kind::kQuota ? kQuotaPeriodUs : kMaxDenialIntervalUs);
    Event event = entry->pending;
    pending_count_ -= std::exchange(entry->pending.count, 0);
    return event;
  }
  return std::nullopt;
}

}  // namespace vxs::daemon
