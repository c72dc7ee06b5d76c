#include "store/state/refusal_limiter.hh"

#include <algorithm>
#include <functional>
#include <utility>

#include "protocol/path.hh"
#include "store/base/text.hh"

namespace vxs::store {
namespace {

/// Returns the directory below any domain's path that contains `path`, if it is one through which
/// devices and shutdowns are negotiated. Returns "" otherwise.
std::string_view area_of(std::string_view path) noexcept {
  // Any other path keeps its leading slash, which makes `directory` empty.
  path.remove_prefix(path.size() - protocol::guest_path_length(path));
  const std::string_view directory = consume_until(path, '/');
  for (const std::string_view area : {"device", "backend", "control", "error"}) {
    if (directory == area) return area;
  }
  return {};
}

void remove_last_component(std::string& absolute_path) {
  absolute_path.resize(std::max<std::size_t>(absolute_path.rfind('/'), 1));
}

}  // namespace

bool is_routine_error(std::string_view request, std::string_view error) noexcept {
  // Clients probe for message types and CONTROL commands, and libxenstore uses DIRECTORY_PART only
  // after an E2BIG.
  return error == "ENOENT" || error == "EAGAIN" || error == "ENOSYS" ||
         (request == "DIRECTORY" && error == "E2BIG") ||
         (request == "CONTROL" && !is_permission_error(error));
}

std::string refused_path(std::string_view raw, DomId domid) {
  // A quoting mistake joins a value to its path. With "/**", a client could forge the index key of
  // an omission.
  raw = raw.substr(0, kMaxRefusedPathBytes + 1);
  raw = raw.substr(0, std::min(raw.find_first_of("= \t\n*"), kMaxRefusedPathBytes) + 1);
  std::string path;
  if (!raw.empty() && raw.front() != '/' && raw.front() != '@') {
    protocol::append_domain_path(domid, path);
    path += '/';
  }
  path += raw;
  if (path.size() > kMaxRefusedPathBytes)
    path.resize(kMaxRefusedPathBytes - (path[kMaxRefusedPathBytes - 1] == '/' ? 1 : 0));
  return path;
}

RefusalLimiter::Fingerprint RefusalLimiter::fingerprint(const RequestRefused& refusal,
                                                        std::int64_t now_us) {
  const auto mix = [](std::size_t seed, std::string_view text) {
    return seed * 31 + std::hash<std::string_view>{}(text);
  };
  const std::size_t cause =
      mix(mix(mix(refusal.limit, refusal.request), refusal.error), refusal.quota);
  std::size_t shape = cause;
  for (std::string_view rest = refusal.path; !rest.empty();) {
    const std::string_view name = consume_until(rest, '/');
    if (name.find_first_of("0123456789") == std::string_view::npos) shape = mix(shape, name);
  }
  return {.path = mix(cause, refusal.path),
          .directory = mix(cause, refusal.path.substr(0, refusal.path.rfind('/'))),
          .shape = shape,
          .time_us = now_us,
          .repeated_us = now_us};
}

RefusalLimiter::Class& RefusalLimiter::class_of(const RequestRefused& refusal,
                                                std::int64_t now_us) {
  // Drivers and `xl devd` routinely read and remove the nodes of a device that is already gone.
  Kind kind = is_read_request(refusal.request) || refusal.request == "RM" ? Kind::kReadOrRemoval
                                                                          : Kind::kOtherDenial;
  if (!is_permission_error(refusal.error)) kind = Kind::kOtherError;
  if (!refusal.quota.empty()) kind = Kind::kQuota;
  if (refusal.request == kRingRequest) kind = Kind::kRing;
  const std::string_view area = area_of(refusal.path);
  for (Class& known : classes_) {
    if (known.kind == kind && known.area == area) return known;
  }
  return classes_.emplace_back(Class{.kind = kind, .area = area, .full_us = now_us});
}

bool RefusalLimiter::admit(const RequestRefused& refusal, std::int64_t now_us) {
  // The tokens that a refusal must leave for each similar or identical record, and at most.
  constexpr std::int64_t kPerSimilar = 2;
  constexpr std::int64_t kPerIdentical = 8;
  constexpr std::int64_t kMaxReserved = 13;
  // Some agents repeat a failing request for as long as they run. Quotas are exempt, because any
  // repeat may be the cause of a new failure.
  constexpr std::int64_t kMaxIdentical = 3;

  Class& group = class_of(refusal, now_us);
  const std::int64_t period = group.kind == Kind::kQuota ? kQuotaPeriodUs : kPeriodUs;
  const Fingerprint current = fingerprint(refusal, now_us);
  std::int64_t identical = 0;
  std::int64_t similar = 0;
  bool is_looping = false;
  for (Fingerprint& earlier : group.recent) {
    if (now_us - earlier.time_us >= kBurst * period) continue;
    if (earlier.path == current.path) {
      ++identical;
      is_looping = now_us - std::exchange(earlier.repeated_us, now_us) < period;
    } else if (earlier.shape == current.shape || earlier.directory == current.directory) {
      ++similar;
    }
  }
  const std::int64_t full_us = std::max(group.full_us, now_us);
  const std::int64_t tokens = kBurst - (full_us - now_us + period - 1) / period;
  if (tokens <= std::min(identical * kPerIdentical + similar * kPerSimilar, kMaxReserved) ||
      (group.kind != Kind::kQuota && is_looping && identical >= kMaxIdentical)) {
    return false;
  }
  group.full_us = full_us + period;
  if (std::ssize(group.recent) == kBurst) group.recent.erase(group.recent.begin());
  group.recent.push_back(current);
  return true;
}

void OmittedRefusals::add(const RequestRefused& refusal, std::int64_t now_us) {
  constexpr std::ptrdiff_t kMaxDepth = 8;  // Limits the number of times that `subtree_` can widen.
  std::string path(refusal.path.starts_with('/') ? refusal.path : "");
  if (path.empty()) protocol::append_domain_path(refusal.domid, path);
  path.resize(std::clamp<std::size_t>(path.find("//"), 1, path.size()));
  if (path.ends_with('/')) remove_last_component(path);
  if (empty() && !is_announced(now_us)) {
    subtree_ = path;
    recorded_us_.reset();
  }
  while (!protocol::is_within(path, subtree_) || std::ranges::count(subtree_, '/') > kMaxDepth) {
    remove_last_component(subtree_);
    recorded_us_.reset();
  }
  domid_ = refusal.domid;
  incarnation_ = refusal.incarnation;
  count_ += refusal.count;
}

RequestRefused OmittedRefusals::record() const noexcept {
  return {.domid = domid_,
          .incarnation = incarnation_,
          .request = kOmittedRequest,
          .error = "unknown",
          .path = subtree_,
          .count = count_};
}

}  // namespace vxs::store
