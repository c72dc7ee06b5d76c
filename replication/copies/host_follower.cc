#include "replication/copies/host_follower.hh"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>

#include "daemon/logging/spdlog.hh"
#include "replication/copies/copy_files.hh"
#include "store/base/byte_size.hh"

namespace vxs::replication {
namespace {

constexpr std::uint64_t kWholeDisk = std::uint64_t{1} << 52;

/// Returns the entries for `host` of the other history servers, the most recent copy first.
std::vector<std::pair<Member, CopyEntry>> copies_elsewhere(const CopySurvey& survey,
                                                           const std::string& host,
                                                           const std::string& self) {
  std::vector<std::pair<Member, CopyEntry>> copies;
  for (const auto& [server, inventory] : survey.inventories) {
    if (server != self && inventory && inventory->contains(host))
      copies.emplace_back(*find_member(survey.policy.servers, server), inventory->at(host));
  }
  // An unknown age is negative, and sorts last.
  std::ranges::sort(copies, {}, [](const auto& copy) {
    return static_cast<std::uint64_t>(copy.second.offer.state.age_us);
  });
  return copies;
}

/// A host copies its own history only on demand, to obtain those from before its reinstallation.
bool must_hold(const CopyPlan& plan, const std::string& self, const std::string& host) {
  return host != self && plan.policy && plan.policy->is_server(self);
}

}  // namespace

tl::unexpected<Error> no_space_error(const std::string& machine, const CopySpace& space) {
  return rejected(
      fmt::format(
          "{} has no space for copies of new changes: it reserves {} for etcd and its own data",
          machine, format_size(space.reserved_bytes)),
      "free some space, change copies-dir or copies-max-size, or run "
      "'vxs pool copies --delete HOST' for a removed host");
}

Result<void> HostFollower::run_round(const CopyPlan& plan,
                                     std::optional<Clock::time_point> used_at) {
  has_more_ = false;
  const bool is_server = must_hold(plan, context_.name, host_);
  const Clock::duration unused = Clock::now() - used_at.value_or(started_at_);
  const bool is_in_use = used_at && unused < kInUseFor;
  VXS_TRY(apply_deletions(plan));
  VXS_TRY(delete_unused(plan, unused));
  if (!is_server && !is_in_use && !has_directory()) return {};

  Result<void> result = follow_host(plan);
  if (!result && plan.policy && sharing_ != Sharing::kOptedOut) {
    std::optional<CopySurvey> fresh;
    if (is_in_use && !has_directory() && unused < kCopyPollInterval) {
      fresh = survey_copies(*plan.policy, context_.open, stop_, {host_});
    }
    const Result<void> fetched = follow_servers(plan, fresh ? *fresh : plan.survey);
    if (!fetched && result.error().kind != Error::Kind::kRejected && entry().seq == 0)
      result = fetched;
  }
  const bool has_lost_host = std::exchange(was_following_, result.has_value()) && !result;
  if (entry().bytes == 0) return result;
  const CopyOptions copy = options(plan);
  if (has_lost_host || (Clock::now() >= next_maintenance_ && needs_maintenance(copy))) {
    const auto maintained =
        context_.slots.run(stop_, [&] { return run(CopyWorker::maintain(copy)); });
    // Limits the cost of a copy that cannot be repaired or shrunk.
    if (needs_maintenance(copy)) next_maintenance_ = Clock::now() + std::chrono::minutes(1);
    VXS_TRY(maintained);
  }
  return result;
}

CopyEntry HostFollower::entry() const {
  CopyEntry entry = describe_copy(context_.paths, host_);
  entry.offer.sharing = sharing_;
  entry.generation = generation_;
  return entry;
}

CopyOptions HostFollower::options(const CopyPlan& plan) const {
  const Allowance allowance = plan.space.allowance(host_);
  return {.repository = repository_,
          .run_directory = context_.paths.run_directory(),
          .host = host_,
          .max_bytes = std::max<std::uint64_t>(allowance.bytes, 1),
          .reserved_bytes = allowance.is_frozen ? kWholeDisk : plan.space.reserved_bytes};
}

bool HostFollower::has_directory() const { return ::access(repository_.c_str(), F_OK) == 0; }

Result<void> HostFollower::apply_deletions(const CopyPlan& plan) {
  const CopyGeneration saved = VXS_TRY(read_generation(repository_));
  generation_ = std::max(generation_, saved);
  if (plan.policy && plan.policy->generations.contains(host_))
    VXS_TRY(delete_older_than(plan.policy->generations.at(host_)));
  for (const auto& [server, copy] : copies_elsewhere(plan.survey, host_, context_.name))
    VXS_TRY(delete_older_than(copy.generation));
  return {};
}

Result<void> HostFollower::delete_older_than(CopyGeneration generation) {
  if (generation <= generation_) return {};
  if (has_directory()) spdlog::info("deleting the copy of {}", host_);
  VXS_TRY(delete_copy(repository_));
  VXS_TRY(write_generation(repository_, generation));
  generation_ = generation;
  return {};
}

Result<void> HostFollower::delete_unused(const CopyPlan& plan, Clock::duration unused) {
  if (unused < kKeptFor || !plan.policy || must_hold(plan, context_.name, host_)) return {};
  // This may be a former history server, with the last copy of a dead host.
  for (const auto& [server, copy] : copies_elsewhere(plan.survey, host_, context_.name)) {
    if (copy.is_complete && copy.earlier >= entry().earlier &&
        (!copy.is_stale || copy.seq >= entry().seq))
      return delete_copy(repository_);
  }
  return {};
}

Result<void> HostFollower::follow_host(const CopyPlan& plan) {
  if (!plan.policy) return tl::unexpected(plan.policy.error());
  if (plan.policy->servers.empty()) return no_servers_error();
  if (!plan.policy->members.contains(host_))
    return not_found(host_ + " is not a member of the pool", "see 'vxs pool copies'");
  const Member& member = *find_member(plan.policy->machines, host_);
  const Offer offer =
      VXS_TRY(read_text_reply(context_.open(member, std::string(kOfferRequest), stop_))
                  .and_then(parse_offer));
  sharing_ = offer.sharing;
  if (sharing_ == Sharing::kOptedOut) {
    // The new generation reaches the history servers that are away, even if the host dies first.
    if (must_hold(plan, context_.name, host_) && (has_directory() || generation_ == 0))
      VXS_TRY(delete_older_than(generation_ + 1));
    VXS_TRY(delete_copy(repository_));
  }
  if (sharing_ == Sharing::kOptedOut || sharing_ == Sharing::kInMemory) {
    return rejected(
        host_ + " does not share its history",
        "run the command on that host. Sharing needs share-history = true and a history on disk");
  }
  if (offer.state.stamp.empty())
    return not_found(host_ + " has no history", "run 'vxs status' on that host");
  VXS_TRY(fetch(plan, member, offer.state));
  fetch_earlier(plan);
  return {};
}

/// Only the history servers have the histories from before a reinstallation.
void HostFollower::fetch_earlier(const CopyPlan& plan) {
  for (auto& [server, copy] : copies_elsewhere(plan.survey, host_, context_.name)) {
    if (has_more_ || copy.earlier == 0 || copy.generation != generation_ ||
        earlier_seen_[server.name] == copy.earlier)
      continue;
    copy.advance(Clock::now() - plan.survey.started_at);
    if (fetch(plan, server, copy.offer.state) && !has_more_)
      earlier_seen_[server.name] = copy.earlier;
  }
}

Result<void> HostFollower::follow_servers(const CopyPlan& plan, const CopySurvey& survey) {
  Result<void> result;
  // An older copy may still have a deletion or an epoch that the others lack.
  for (auto& [server, copy] : copies_elsewhere(survey, host_, context_.name)) {
    VXS_TRY(delete_older_than(copy.generation));
    if (!copy.exists() || copy.generation != generation_ || !plan.policy->is_server(server.name))
      continue;
    copy.advance(Clock::now() - survey.started_at);
    if (auto fetched = fetch(plan, server, copy.offer.state); !fetched) result = std::move(fetched);
  }
  return result;
}

Result<void> HostFollower::fetch(const CopyPlan& plan, const Member& peer,
                                 const SourceState& state) {
  const CopyOptions copy = options(plan);
  if (!check_copy(copy, state)) return {};
  // An existing copy still needs the source's deletions.
  if (copy.max_bytes == 1 || (plan.space.is_low() && !has_directory()))
    return no_space_error(context_.name, plan.space);
  if (const auto last = failures_.find(peer.name);
      last != failures_.end() && Clock::now() < last->second.retry_at) {
    return tl::unexpected(last->second.error);
  }
  if (!has_directory()) earlier_seen_.clear();
  VXS_TRY(create_copy(copy.repository));
  if (VXS_TRY(read_generation(copy.repository)) != generation_)
    VXS_TRY(write_generation(copy.repository, generation_));
  const std::uint64_t bytes_before = entry().bytes;
  Clock::time_point start;
  Result<void> result = context_.slots.run(stop_, [&]() -> Result<void> {
    start = Clock::now();
    const auto request = fmt::format("{} {}", kFetchRequest, host_);
    Upstream tunnel = VXS_TRY(context_.open(peer, request, stop_));
    return run(CopyWorker::follow(copy, std::move(tunnel.socket)));
  });
  // A peer that keeps failing slowly occupies a slot for at most half of the time.
  if (!result) failures_[peer.name] = {result.error(), Clock::now() + (Clock::now() - start)};
  const CopyEntry after = entry();
  has_more_ = has_more_ || (result && !after.is_complete && after.bytes != bytes_before);
  return result;
}

Result<void> HostFollower::run(Result<CopyWorker> worker) const {
  const auto lines = VXS_TRY(run_worker(std::move(worker), stop_));
  for (const std::string& line : lines) spdlog::info("copy of {}: {}", host_, line);
  return {};
}

}  // namespace vxs::replication
