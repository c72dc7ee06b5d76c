#include "tests/differential/intended.hh"

#include <algorithm>
#include <array>
#include <cstdlib>
#include <iterator>
#include <string>

namespace vxs::differential {
namespace {

using support::zstrings;

bool is(const Difference& d, uint32_t type) {
  return d.step.kind == Kind::kRequest && d.step.type == type;
}

std::string outcome(const Observation& seen) {
  return seen.reply.is_error() ? seen.reply.error() : "OK";
}

bool answered(const Difference& d, std::string_view reference, std::string_view subject) {
  return outcome(d.reference) == reference && outcome(d.subject) == subject;
}

bool quiet(const Observation& seen) {
  return std::all_of(seen.events.begin(), seen.events.end(),
                     [](const auto& events) { return events.empty(); });
}

bool both_quiet(const Difference& d) { return quiet(d.reference) && quiet(d.subject); }

// Returns true if there are no events other than the initial event of the requester's watch (B9).
bool quiet_but_initial(const Difference& d) {
  const auto& own = d.subject.events[d.step.client];
  size_t all = 0;
  for (const auto& events : d.subject.events) all += events.size();
  return quiet(d.reference) && all == own.size() && own.size() <= 1;
}

std::vector<std::string> arguments(const Difference& d) {
  std::vector<std::string> result;
  std::string_view rest = d.step.payload;
  for (size_t end = rest.find('\0'); end != std::string_view::npos; end = rest.find('\0')) {
    result.emplace_back(rest.substr(0, end));
    rest.remove_prefix(end + 1);
  }
  return result;
}

// Returns true unless `text` is empty or a decimal number of at most 65535.
bool bad_number(const std::string& text) {
  const bool digits = text.find_first_not_of("0123456789") == std::string::npos;
  return !digits || std::strtoull(text.c_str(), nullptr, 10) > 65535;
}

// Only GET_DOMAIN_PATH treats the empty string as 0 (B18).
bool bad_domid(const std::string& text) { return text.empty() || bad_number(text); }

bool first_domid_bad(const Difference& d) {
  const auto list = arguments(d);
  return !list.empty() && bad_domid(list[0]);
}

bool first_domid_zero(const Difference& d) {
  const auto list = arguments(d);
  return !list.empty() && !bad_domid(list[0]) && std::atoi(list[0].c_str()) == 0;
}

bool depth_watch(const Difference& d) {
  return is(d, support::kWatch) && arguments(d).size() == 3 && quiet_but_initial(d) &&
         (answered(d, "EINVAL", "OK") || answered(d, "EINVAL", "EEXIST") ||
          (is_guest(d.step.client) && answered(d, "EINVAL", "ENOSPC")));
}

bool long_path(const Difference& d) {
  const size_t length = first_argument(d.step.payload).size();
  return length > 2048 && length <= 3072 && outcome(d.reference) == "EINVAL" &&
         outcome(d.subject) != "EINVAL" && quiet_but_initial(d);
}

bool domain_path_of_junk(const Difference& d) {
  return is(d, support::kGetDomainPath) && !arguments(d).empty() && bad_number(arguments(d)[0]) &&
         answered(d, "OK", "EINVAL") && both_quiet(d);
}

bool query_of_junk(const Difference& d) {
  const bool type =
      is(d, support::kIsDomainIntroduced) || is(d, support::kRelease) || is(d, support::kResume);
  return type && first_domid_bad(d) && outcome(d.subject) == "EINVAL" && both_quiet(d);
}

bool target_junk(const Difference& d) {
  const auto list = arguments(d);
  return is(d, support::kSetTarget) && std::any_of(list.begin(), list.end(), bad_domid) &&
         outcome(d.subject) == "EINVAL" && both_quiet(d);
}

bool introduce_junk(const Difference& d) {
  return is(d, support::kIntroduce) && first_domid_bad(d) && answered(d, "OK", "EINVAL") &&
         both_quiet(d);
}

bool introduce_zero(const Difference& d) {
  return is(d, support::kIntroduce) && first_domid_zero(d) && answered(d, "OK", "EINVAL") &&
         both_quiet(d);
}

bool target_zero(const Difference& d) {
  return is(d, support::kSetTarget) && first_domid_zero(d) && answered(d, "OK", "EINVAL") &&
         both_quiet(d);
}

// The error that 4.17 returns depends on whether the guest can read the root node.
bool refused_in_other_words(const Difference& d) {
  return answered(d, "EINVAL", "EACCES") || answered(d, "ENOENT", "EACCES");
}

bool special_permissions_read(const Difference& d) {
  return is(d, support::kGetPerms) && first_argument(d.step.payload).starts_with('@') &&
         (answered(d, "EINVAL", "OK") || (is_guest(d.step.client) && refused_in_other_words(d))) &&
         both_quiet(d);
}

bool special_permissions_refused(const Difference& d) {
  return is(d, support::kSetPerms) && is_guest(d.step.client) &&
         first_argument(d.step.payload).starts_with('@') && refused_in_other_words(d) &&
         both_quiet(d);
}

bool watch_quota(const Difference& d) {
  return is(d, support::kWatch) && is_guest(d.step.client) && answered(d, "E2BIG", "ENOSPC") &&
         both_quiet(d);
}

// Matches numbers that strtol() accepts but a strict parser rejects.
bool odd_permission_number(const Difference& d) {
  const auto list = arguments(d);
  const bool odd =
      std::any_of(list.begin() + (list.empty() ? 0 : 1), list.end(), [](const auto& entry) {
        const std::string number = entry.substr(std::min<size_t>(entry.size(), 1));
        return bad_number(number) || (number.size() > 1 && number[0] == '0');
      });
  return is(d, support::kSetPerms) && odd && outcome(d.subject) == "EINVAL" && quiet(d.subject);
}

bool unwatch_malformed(const Difference& d) {
  const std::string_view path = first_argument(d.step.payload);
  return is(d, support::kUnwatch) &&
         (!absolute(path) || path.size() > (is_guest(d.step.client) ? 2048U : 3072U)) &&
         answered(d, "ENOENT", "EINVAL") && both_quiet(d);
}

// Returns true if each client received the same events from both daemons, in any order.
bool same_events(const Difference& d) {
  return std::equal(d.reference.events.begin(), d.reference.events.end(), d.subject.events.begin(),
                    [](auto mine, auto theirs) {
                      std::sort(mine.begin(), mine.end());
                      std::sort(theirs.begin(), theirs.end());
                      return mine == theirs;
                    });
}

// Returns true if the observations differ only in the order of each client's events.
bool only_order_differs(const Difference& d) {
  return replies_agree(d.step, d.reference, d.subject) &&
         d.reference.before_reply == d.subject.before_reply && same_events(d);
}

// Returns true if no event for a node follows an event for one of its ancestors.
bool descendants_first(const std::vector<support::Event>& events) {
  for (size_t i = 0; i < events.size(); ++i) {
    const std::string ancestor = absolute(events[i].path).value_or("") + "/";
    for (size_t j = i + 1; j < events.size(); ++j) {
      if (absolute(events[j].path).value_or("").starts_with(ancestor)) return false;
    }
  }
  return true;
}

bool kills(const Difference& d) {
  return d.step.kind == Kind::kDestroy || is(d, support::kRelease);
}

// Returns true if the special (@) events are identical and at the same positions on both sides.
bool special_events_agree(const Difference& d) {
  return std::equal(d.reference.events.begin(), d.reference.events.end(), d.subject.events.begin(),
                    [](const auto& mine, const auto& theirs) {
                      return std::equal(mine.begin(), mine.end(), theirs.begin(), theirs.end(),
                                        [](const auto& one, const auto& other) {
                                          const bool special = one.path.starts_with('@') ||
                                                               other.path.starts_with('@');
                                          return !special || one == other;
                                        });
                    });
}

bool order_of_death(const Difference& d) {
  return kills(d) && only_order_differs(d) && special_events_agree(d);
}

std::vector<std::string> entries(const Observation& seen) {
  std::vector<std::string> result;
  std::string_view rest = seen.reply.payload;
  for (size_t end = rest.find('\0'); end != std::string_view::npos; end = rest.find('\0')) {
    result.emplace_back(rest.substr(0, end));
    rest.remove_prefix(end + 1);
  }
  return result;
}

// Matches if the subject's permission list equals the reference's with some guest entries removed.
// The owner entry must remain.
bool entries_of_the_dead(const Difference& d) {
  if (!is(d, support::kGetPerms) || !answered(d, "OK", "OK") || !both_quiet(d)) return false;
  const auto all = entries(d.reference);
  const auto left = entries(d.subject);
  size_t found = 0;
  for (size_t i = 0; i < all.size(); ++i) {
    const bool same = found < left.size() && left[found] == all[i];
    if (same) ++found;
    if (!same && (i == 0 || all[i].substr(1) == "0")) return false;
  }
  return found == left.size();
}

// Removing a destroyed domain's permission entries changes the node's generation in vxenstored.
bool generation_after_death(const Difference& d) {
  Observation subject = d.subject;
  subject.generation = d.reference.generation;
  return d.reference.generation == "same" && d.subject.generation == "new" &&
         d.subject.death_since && replies_agree(d.step, d.reference, subject) && both_quiet(d);
}

bool release_order(const Difference& d) {
  return is(d, support::kRelease) && replies_agree(d.step, d.reference, d.subject) &&
         same_events(d) && special_events_agree(d);
}

// Returns `events` sorted, omitting any event whose ancestor is reported with the same token.
std::vector<support::Event> topmost(const std::vector<support::Event>& events) {
  std::vector<support::Event> result;
  std::copy_if(events.begin(), events.end(), std::back_inserter(result), [&](const auto& event) {
    return std::none_of(events.begin(), events.end(), [&](const auto& other) {
      return other.token == event.token && event.path.starts_with(other.path + "/");
    });
  });
  std::sort(result.begin(), result.end());
  return result;
}

// Matches when a single domain scan finds both an unreported shutdown and a destroyed domain.
bool shutdown_and_death(const Difference& d) {
  if (!kills(d) || !replies_agree(d.step, d.reference, d.subject)) return false;
  const auto released = [](const auto& events) {
    return std::count_if(events.begin(), events.end(),
                         [](const auto& event) { return event.path == "@releaseDomain"; });
  };
  return std::equal(d.reference.events.begin(), d.reference.events.end(), d.subject.events.begin(),
                    [&](const auto& mine, const auto& theirs) {
                      return merged(topmost(mine)) == merged(topmost(theirs)) &&
                             released(mine) <= released(theirs);
                    });
}

// 4.17 ignores further shutdowns until RESUME, and then reports one at the next VIRQ.
bool shutdown_after_resumption(const Difference& d) {
  if (!d.subject.resumed_silently || !replies_agree(d.step, d.reference, d.subject)) return false;
  if (is(d, support::kResume)) {
    // 4.17 fires one plain event for this shutdown and any others found at the same VIRQ.
    return std::equal(d.reference.events.begin(), d.reference.events.end(),
                      d.subject.events.begin(),
                      [](const auto& x, const auto& y) { return merged(x) == merged(y); });
  }
  const auto only_releases = [](const auto& events) {
    return std::all_of(events.begin(), events.end(),
                       [](const auto& event) { return event.path.starts_with("@releaseDomain"); });
  };
  return (d.step.kind == Kind::kShutdown || is(d, support::kIntroduce)) && quiet(d.reference) &&
         std::all_of(d.subject.events.begin(), d.subject.events.end(), only_releases);
}

// If two domains are destroyed together and one owns nodes below the other's, the order of
// destruction determines whether the inner nodes fire separate events.
bool order_of_two_deaths(const Difference& d) {
  return d.step.kind == Kind::kDestroy && domids_in(d.step).size() == 2 &&
         replies_agree(d.step, d.reference, d.subject) &&
         std::equal(
             d.reference.events.begin(), d.reference.events.end(), d.subject.events.begin(),
             [](const auto& mine, const auto& theirs) { return topmost(mine) == topmost(theirs); });
}

bool commit_order(const Difference& d) {
  return d.step.kind == Kind::kEnd && only_order_differs(d);
}

bool is_told(const Observation& seen, std::string_view path) {
  return std::any_of(seen.events.begin(), seen.events.end(), [path](const auto& events) {
    return std::any_of(events.begin(), events.end(),
                       [path](const auto& event) { return event.path == path; });
  });
}

// 4.17 applies a commit and fires its events node by node. It therefore filters a guest's events by
// the parent's permissions at that point, even if the same commit changes them later. An event that
// only vxenstored sends is accepted only if the commit also changed the parent.
bool commit_asks_a_parent_of_its_middle(const Difference& d) {
  if (d.step.kind != Kind::kEnd || !replies_agree(d.step, d.reference, d.subject)) return false;
  for (unsigned client = 0; client < d.reference.events.size(); ++client) {
    auto mine = d.reference.events[client];
    auto theirs = d.subject.events[client];
    std::sort(mine.begin(), mine.end());
    std::sort(theirs.begin(), theirs.end());
    if (!is_guest(client) && mine != theirs) return false;
    std::vector<support::Event> more;
    std::set_difference(theirs.begin(), theirs.end(), mine.begin(), mine.end(),
                        std::back_inserter(more));
    const bool parents_changed = std::all_of(more.begin(), more.end(), [&](const auto& event) {
      const size_t slash = event.path.rfind('/');
      return slash != std::string::npos && slash > 0 &&
             is_told(d.subject, std::string_view(event.path).substr(0, slash));
    });
    if (!parents_changed) return false;
  }
  return true;
}

bool sibling_order(const Difference& d) {
  return is(d, support::kRm) && only_order_differs(d) &&
         std::all_of(d.subject.events.begin(), d.subject.events.end(), descendants_first);
}

bool feature_message(const Difference& d) {
  return (is(d, support::kGetFeature) || is(d, support::kSetFeature)) &&
         outcome(d.reference) == "ENOSYS" && both_quiet(d);
}

bool quota_message(const Difference& d) {
  return (is(d, support::kGetQuota) || is(d, support::kSetQuota)) &&
         outcome(d.reference) == "ENOSYS" && both_quiet(d);
}

bool control_text(const Difference& d) {
  const std::string_view command = first_argument(d.step.payload);
  return is(d, support::kControl) && (command == "help" || command == "quota") &&
         answered(d, "OK", "OK") && both_quiet(d);
}

bool control_log_listing(const Difference& d) {
  return is(d, support::kControl) && arguments(d) == std::vector<std::string>{"log"} &&
         answered(d, "EINVAL", "OK") && both_quiet(d);
}

bool control_quota_of_junk(const Difference& d) {
  const auto list = arguments(d);
  return is(d, support::kControl) && list.size() == 2 && list[0] == "quota" && bad_domid(list[1]) &&
         answered(d, "OK", "EINVAL") && both_quiet(d);
}

// Removes a watch that only the subject accepted.
void unwatch(Lockstep& pair, const Difference& d) {
  if (!is(d, support::kWatch) || d.subject.reply.is_error()) return;
  const auto list = arguments(d);
  pair.subject().quietly(d.step, support::kUnwatch, zstrings({list[0], list[1]}));
}

// Sets identical permissions on the node in both daemons.
void set_same_permissions(Lockstep& pair, const Difference& d) {
  if (d.reference.reply.is_error()) return;
  const std::string owner = is_guest(d.step.client) ? std::to_string(domid_of(d.step.client)) : "0";
  const std::string payload = zstrings({first_argument(d.step.payload), "n" + owner});
  pair.reference().quietly(d.step, support::kSetPerms, payload);
  pair.subject().quietly(d.step, support::kSetPerms, payload);
}

constexpr std::array<Intended, 28> kIntended{{
    {"B9", "WATCH with a depth: 4.17 returns EINVAL; vxenstored accepts it (feature 4)",
     depth_watch, unwatch},
    {"C5", "path of 2049 to 3072 bytes: 4.17 returns EINVAL; vxenstored allows it for dom0",
     long_path, unwatch},
    {"B18", "GET_DOMAIN_PATH with invalid domid: 4.17 uses atoi(); vxenstored returns EINVAL",
     domain_path_of_junk, nullptr},
    {"L18", "query or release with invalid domid: 4.17 uses atoi(); vxenstored returns EINVAL",
     query_of_junk, nullptr},
    {"B16", "SET_TARGET with invalid domid: 4.17 uses atoi(); vxenstored returns EINVAL",
     target_junk, nullptr},
    {"B14", "INTRODUCE with invalid domid: 4.17 assumes dom0; vxenstored returns EINVAL",
     introduce_junk, nullptr},
    {"F5", "INTRODUCE of dom0: 4.17 rebinds the ring; vxenstored returns EINVAL", introduce_zero,
     nullptr},
    {"B16", "SET_TARGET of dom0 to itself: 4.17 accepts it; vxenstored returns EINVAL (B15)",
     target_zero, nullptr},
    {"B7", "GET_PERMS on a special node: 4.17 returns EINVAL; vxenstored supports it",
     special_permissions_read, nullptr},
    {"L20", "WATCH over quota: 4.17 returns E2BIG; vxenstored returns ENOSPC", watch_quota,
     nullptr},
    {"B8", "guest SET_PERMS on a special node: 4.17 returns EINVAL or ENOENT; vxenstored EACCES",
     special_permissions_refused, nullptr},
    {"B8", "signed, padded, octal or out-of-range domid in permissions: only 4.17 accepts it",
     odd_permission_number, set_same_permissions},
    {"B10", "UNWATCH of an invalid path: 4.17 returns ENOENT; vxenstored returns EINVAL",
     unwatch_malformed, nullptr},
    {"D11", "commit events: 4.17 orders by first access (even a read); vxenstored by first change",
     commit_order, nullptr},
    {"D8", "commit events: 4.17 checks parent permissions mid-commit; vxenstored at the end",
     commit_asks_a_parent_of_its_middle, nullptr},
    {"D5", "RM events: 4.17 fires siblings in creation order; vxenstored in any order",
     sibling_order, nullptr},
    {"F9", "domain cleanup events: 4.17 fires in creation order; vxenstored in any order",
     order_of_death, nullptr},
    {"F9", "two domains destroyed together: 4.17 uses introduction order; vxenstored any order",
     order_of_two_deaths, nullptr},
    {"D18", "shutdown and destruction in one scan: 4.17 fires one @releaseDomain; vxenstored two",
     shutdown_and_death, nullptr},
    {"F13", "second shutdown without RESUME: only vxenstored fires @releaseDomain",
     shutdown_after_resumption, nullptr},
    {"C16", "permissions of destroyed domains: 4.17 lists but ignores them; vxenstored drops them",
     entries_of_the_dead, nullptr},
    {"C16", "node with permissions of a destroyed domain: only vxenstored changes its generation",
     generation_after_death, nullptr},
    {"B0.9", "RELEASE events: 4.17 sends them before or after the reply; vxenstored before",
     release_order, nullptr},
    {"B19", "GET_FEATURE and SET_FEATURE: 4.17 returns ENOSYS; vxenstored supports them",
     feature_message, nullptr},
    {"B21", "GET_QUOTA and SET_QUOTA: 4.17 returns ENOSYS; vxenstored supports them", quota_message,
     nullptr},
    {"H2", "CONTROL help and quota: the daemons list different commands and quotas", control_text,
     nullptr},
    {"H2", "CONTROL quota with invalid domid: 4.17 uses atoi(); vxenstored returns EINVAL",
     control_quota_of_junk, nullptr},
    {"H2", "CONTROL log without arguments: 4.17 returns EINVAL; vxenstored lists the switches",
     control_log_listing, nullptr},
}};

}  // namespace

std::span<const Intended> intended_differences() { return kIntended; }

const Intended* explain(const Difference& difference) {
  if (!difference.reference.broken.empty() || !difference.subject.broken.empty()) return nullptr;
  const auto found = std::find_if(kIntended.begin(), kIntended.end(),
                                  [&](const Intended& entry) { return entry.applies(difference); });
  return found == kIntended.end() ? nullptr : &*found;
}

}  // namespace vxs::differential
