// Each entry in kIntendedDifferences, at the end of this file, has a predicate that recognises the
// difference. "4.17" is C xenstored 4.17. IDs such as B9 refer to docs/internals/conformance.md.
#include "tests/integration/differential/intended.hh"

#include <algorithm>
#include <array>
#include <cstdlib>
#include <iterator>
#include <string>

#include "tests/integration/differential/servers.hh"

namespace vxs::differential {
namespace {

using support::zstrings;

bool is_request(const Difference& d, uint32_t type) {
  return d.step.kind == Kind::kRequest && d.step.type == type;
}

std::string outcome(const Observation& observation) {
  return observation.reply.is_error() ? observation.reply.error() : "OK";
}

bool outcomes_are(const Difference& d, std::string_view reference, std::string_view subject) {
  return outcome(d.reference) == reference && outcome(d.subject) == subject;
}

bool has_no_events(const Observation& observation) {
  return std::all_of(observation.events.begin(), observation.events.end(),
                     [](const auto& events) { return events.empty(); });
}

bool no_events_on_either_side(const Difference& d) {
  return has_no_events(d.reference) && has_no_events(d.subject);
}

// Returns true if there are no events other than the initial event of the requester's watch (B9).
bool only_initial_event(const Difference& d) {
  const auto& requester_events = d.subject.events[d.step.client];
  size_t total = 0;
  for (const auto& events : d.subject.events) total += events.size();
  return has_no_events(d.reference) && total == requester_events.size() &&
         requester_events.size() <= 1;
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

// Like bad_number(), but an empty string is also invalid. Only GET_DOMAIN_PATH treats the empty
// string as 0 (B18).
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
  return is_request(d, support::kWatch) && arguments(d).size() == 3 && only_initial_event(d) &&
         (outcomes_are(d, "EINVAL", "OK") || outcomes_are(d, "EINVAL", "EEXIST") ||
          (is_guest(d.step.client) && outcomes_are(d, "EINVAL", "ENOSPC")));
}

bool long_path(const Difference& d) {
  const size_t length = first_argument(d.step.payload).size();
  return length > 2048 && length <= 3072 && outcome(d.reference) == "EINVAL" &&
         outcome(d.subject) != "EINVAL" && only_initial_event(d);
}

bool domain_path_with_bad_domid(const Difference& d) {
  return is_request(d, support::kGetDomainPath) && !arguments(d).empty() &&
         bad_number(arguments(d)[0]) && outcomes_are(d, "OK", "EINVAL") &&
         no_events_on_either_side(d);
}

bool query_with_bad_domid(const Difference& d) {
  const bool type_matches = is_request(d, support::kIsDomainIntroduced) ||
                            is_request(d, support::kRelease) || is_request(d, support::kResume);
  return type_matches && first_domid_bad(d) && outcome(d.subject) == "EINVAL" &&
         no_events_on_either_side(d);
}

bool set_target_with_bad_domid(const Difference& d) {
  const auto list = arguments(d);
  return is_request(d, support::kSetTarget) && std::any_of(list.begin(), list.end(), bad_domid) &&
         outcome(d.subject) == "EINVAL" && no_events_on_either_side(d);
}

bool introduce_with_bad_domid(const Difference& d) {
  return is_request(d, support::kIntroduce) && first_domid_bad(d) &&
         outcomes_are(d, "OK", "EINVAL") && no_events_on_either_side(d);
}

bool introduce_dom0(const Difference& d) {
  return is_request(d, support::kIntroduce) && first_domid_zero(d) &&
         outcomes_are(d, "OK", "EINVAL") && no_events_on_either_side(d);
}

bool set_target_for_dom0(const Difference& d) {
  return is_request(d, support::kSetTarget) && first_domid_zero(d) &&
         outcomes_are(d, "OK", "EINVAL") && no_events_on_either_side(d);
}

// The error that 4.17 returns depends on whether the guest can read the root node.
bool denied_with_different_error(const Difference& d) {
  return outcomes_are(d, "EINVAL", "EACCES") || outcomes_are(d, "ENOENT", "EACCES");
}

bool special_permissions_read(const Difference& d) {
  return is_request(d, support::kGetPerms) && first_argument(d.step.payload).starts_with('@') &&
         (outcomes_are(d, "EINVAL", "OK") ||
          (is_guest(d.step.client) && denied_with_different_error(d))) &&
         no_events_on_either_side(d);
}

bool watch_quota(const Difference& d) {
  return is_request(d, support::kWatch) && is_guest(d.step.client) &&
         outcomes_are(d, "E2BIG", "ENOSPC") && no_events_on_either_side(d);
}

// Matches numbers that strtol() accepts but a strict parser rejects.
bool nonstandard_permission_number(const Difference& d) {
  const auto list = arguments(d);
  const bool nonstandard =
      std::any_of(list.begin() + (list.empty() ? 0 : 1), list.end(), [](const auto& entry) {
        const std::string number = entry.substr(std::min<size_t>(entry.size(), 1));
        return bad_number(number) || (number.size() > 1 && number[0] == '0');
      });
  return is_request(d, support::kSetPerms) && nonstandard && outcome(d.subject) == "EINVAL" &&
         has_no_events(d.subject);
}

bool unwatch_malformed(const Difference& d) {
  const std::string_view path = first_argument(d.step.payload);
  return is_request(d, support::kUnwatch) &&
         (!absolute_path(path) || path.size() > (is_guest(d.step.client) ? 2048U : 3072U)) &&
         outcomes_are(d, "ENOENT", "EINVAL") && no_events_on_either_side(d);
}

// Returns true if each client received the same events from both daemons, in any order.
bool same_events(const Difference& d) {
  return std::equal(d.reference.events.begin(), d.reference.events.end(), d.subject.events.begin(),
                    [](auto reference_events, auto subject_events) {
                      std::sort(reference_events.begin(), reference_events.end());
                      std::sort(subject_events.begin(), subject_events.end());
                      return reference_events == subject_events;
                    });
}

// Returns true if the observations differ only in the order of each client's events.
bool only_order_differs(const Difference& d) {
  return replies_agree(d.step, d.reference, d.subject) &&
         d.reference.events_before_reply == d.subject.events_before_reply && same_events(d);
}

// Returns true if no event for a node follows an event for one of its ancestors.
bool descendants_first(const std::vector<support::Event>& events) {
  for (size_t i = 0; i < events.size(); ++i) {
    const std::string ancestor = absolute_path(events[i].path).value_or("") + "/";
    for (size_t j = i + 1; j < events.size(); ++j) {
      if (absolute_path(events[j].path).value_or("").starts_with(ancestor)) return false;
    }
  }
  return true;
}

bool destroys_domain(const Difference& d) {
  return d.step.kind == Kind::kDestroy || is_request(d, support::kRelease);
}

// Returns true if the special (@) events are identical and at the same positions on both sides.
bool special_events_agree(const Difference& d) {
  return std::equal(d.reference.events.begin(), d.reference.events.end(), d.subject.events.begin(),
                    [](const auto& reference_events, const auto& subject_events) {
                      return std::equal(
                          reference_events.begin(), reference_events.end(), subject_events.begin(),
                          subject_events.end(), [](const auto& a, const auto& b) {
                            const bool special = a.path.starts_with('@') || b.path.starts_with('@');
                            return !special || a == b;
                          });
                    });
}

bool destruction_event_order(const Difference& d) {
  return destroys_domain(d) && only_order_differs(d) && special_events_agree(d);
}

std::vector<std::string> entries(const Observation& observation) {
  std::vector<std::string> result;
  std::string_view rest = observation.reply.payload;
  for (size_t end = rest.find('\0'); end != std::string_view::npos; end = rest.find('\0')) {
    result.emplace_back(rest.substr(0, end));
    rest.remove_prefix(end + 1);
  }
  return result;
}

// Matches if the subject's permission list equals the reference's list with some guest entries
// removed. The owner entry must remain.
bool destroyed_domain_entries(const Difference& d) {
  if (!is_request(d, support::kGetPerms) || !outcomes_are(d, "OK", "OK") ||
      !no_events_on_either_side(d))
    return false;
  const auto reference_entries = entries(d.reference);
  const auto subject_entries = entries(d.subject);
  size_t matched = 0;
  for (size_t i = 0; i < reference_entries.size(); ++i) {
    const bool same =
        matched < subject_entries.size() && subject_entries[matched] == reference_entries[i];
    if (same) ++matched;
    if (!same && (i == 0 || reference_entries[i].substr(1) == "0")) return false;
  }
  return matched == subject_entries.size();
}

// Removing a destroyed domain's permission entries changes the node's generation in vxenstored.
bool generation_after_destruction(const Difference& d) {
  Observation subject = d.subject;
  subject.generation = d.reference.generation;
  return d.reference.generation == "same" && d.subject.generation == "new" &&
         d.subject.domain_destroyed_since_last_read &&
         replies_agree(d.step, d.reference, subject) && no_events_on_either_side(d);
}

bool release_order(const Difference& d) {
  return is_request(d, support::kRelease) && replies_agree(d.step, d.reference, d.subject) &&
         same_events(d) && special_events_agree(d);
}

// Returns `events` sorted, omitting any event whose ancestor is reported with the same token.
std::vector<support::Event> topmost_events(const std::vector<support::Event>& events) {
  std::vector<support::Event> result;
  std::copy_if(events.begin(), events.end(), std::back_inserter(result), [&](const auto& event) {
    return std::none_of(events.begin(), events.end(), [&](const auto& other) {
      return other.token == event.token && event.path.starts_with(other.path + "/");
    });
  });
  std::sort(result.begin(), result.end());
  return result;
}

// If two domains are destroyed together and one owns nodes below the other domain's nodes, the
// order of destruction determines whether the inner nodes fire separate events. A guest may be
// allowed to see only those. Returns each client's events that do not depend on the order.
auto order_independent_events(const Observation& observation) {
  auto events = observation.events;
  for (unsigned client = 0; client < kClients; ++client) {
    events[client] = topmost_events(events[client]);
    if (!is_guest(client)) continue;
    std::erase_if(events[client], [&](const auto& event) {
      return observation.paths_without_parent.contains(
          absolute_path(event.path, domid_of(client)).value_or(""));
    });
  }
  return events;
}

// Matches when a single domain scan finds both an unreported shutdown and a destroyed domain.
bool shutdown_and_destruction(const Difference& d) {
  if (!destroys_domain(d) || !replies_agree(d.step, d.reference, d.subject)) return false;
  const auto count_release_events = [](const auto& events) {
    return std::count_if(events.begin(), events.end(),
                         [](const auto& event) { return event.path == "@releaseDomain"; });
  };
  return std::ranges::equal(
      order_independent_events(d.reference), order_independent_events(d.subject),
      [&](const auto& reference_events, const auto& subject_events) {
        return deduplicate(reference_events) == deduplicate(subject_events) &&
               count_release_events(reference_events) <= count_release_events(subject_events);
      });
}

// 4.17 ignores further shutdowns until RESUME, and then reports one at the next VIRQ.
bool shutdown_after_resumption(const Difference& d) {
  if (!d.subject.resumed_without_request || !replies_agree(d.step, d.reference, d.subject))
    return false;
  if (is_request(d, support::kResume)) {
    // 4.17 fires one plain event for this shutdown and any others found at the same VIRQ.
    return std::equal(
        d.reference.events.begin(), d.reference.events.end(), d.subject.events.begin(),
        [](const auto& x, const auto& y) { return deduplicate(x) == deduplicate(y); });
  }
  const auto only_releases = [](const auto& events) {
    return std::all_of(events.begin(), events.end(),
                       [](const auto& event) { return event.path.starts_with("@releaseDomain"); });
  };
  return (d.step.kind == Kind::kShutdown || is_request(d, support::kIntroduce)) &&
         has_no_events(d.reference) &&
         std::all_of(d.subject.events.begin(), d.subject.events.end(), only_releases);
}

bool simultaneous_destruction_order(const Difference& d) {
  return d.step.kind == Kind::kDestroy && domids_in(d.step).size() == 2 &&
         replies_agree(d.step, d.reference, d.subject) &&
         order_independent_events(d.reference) == order_independent_events(d.subject);
}

bool commit_order(const Difference& d) {
  return d.step.kind == Kind::kEnd && only_order_differs(d);
}

bool has_event(const Observation& observation, std::string_view path) {
  return std::any_of(observation.events.begin(), observation.events.end(),
                     [path](const auto& events) {
                       return std::any_of(events.begin(), events.end(),
                                          [path](const auto& event) { return event.path == path; });
                     });
}

// 4.17 applies a commit and fires its events node by node. It therefore filters a guest's events by
// the parent's permissions at that point, even if the same commit changes them later. An event that
// only vxenstored sends is accepted only if the commit also changed the parent.
bool mid_commit_parent_permissions(const Difference& d) {
  if (d.step.kind != Kind::kEnd || !replies_agree(d.step, d.reference, d.subject)) return false;
  for (unsigned client = 0; client < d.reference.events.size(); ++client) {
    auto reference_events = d.reference.events[client];
    auto subject_events = d.subject.events[client];
    std::sort(reference_events.begin(), reference_events.end());
    std::sort(subject_events.begin(), subject_events.end());
    if (!is_guest(client) && reference_events != subject_events) return false;
    std::vector<support::Event> subject_only;
    std::set_difference(subject_events.begin(), subject_events.end(), reference_events.begin(),
                        reference_events.end(), std::back_inserter(subject_only));
    const bool parents_changed =
        std::all_of(subject_only.begin(), subject_only.end(), [&](const auto& event) {
          const size_t slash = event.path.rfind('/');
          return slash != std::string::npos && slash > 0 &&
                 has_event(d.subject, std::string_view(event.path).substr(0, slash));
        });
    if (!parents_changed) return false;
  }
  return true;
}

bool sibling_order(const Difference& d) {
  return is_request(d, support::kRm) && only_order_differs(d) &&
         std::all_of(d.subject.events.begin(), d.subject.events.end(), descendants_first);
}

bool feature_message(const Difference& d) {
  return (is_request(d, support::kGetFeature) || is_request(d, support::kSetFeature)) &&
         outcome(d.reference) == "ENOSYS" && no_events_on_either_side(d);
}

bool quota_message(const Difference& d) {
  return (is_request(d, support::kGetQuota) || is_request(d, support::kSetQuota)) &&
         outcome(d.reference) == "ENOSYS" && no_events_on_either_side(d);
}

bool control_text(const Difference& d) {
  const std::string_view command = first_argument(d.step.payload);
  return is_request(d, support::kControl) && (command == "help" || command == "quota") &&
         outcomes_are(d, "OK", "OK") && no_events_on_either_side(d);
}

bool control_log_listing(const Difference& d) {
  return is_request(d, support::kControl) && arguments(d) == std::vector<std::string>{"log"} &&
         outcomes_are(d, "EINVAL", "OK") && no_events_on_either_side(d);
}

bool control_log_padding(const Difference& d) {
  const auto unpadded = [](std::string text) {
    std::erase(text, ' ');
    return text;
  };
  return is_request(d, support::kControl) && arguments(d) == std::vector<std::string>{"log"} &&
         outcomes_are(d, "OK", "OK") && no_events_on_either_side(d) &&
         unpadded(d.reference.reply.payload) == unpadded(d.subject.reply.payload);
}

bool control_quota_with_bad_domid(const Difference& d) {
  const auto list = arguments(d);
  return is_request(d, support::kControl) && list.size() == 2 && list[0] == "quota" &&
         bad_domid(list[1]) && outcomes_are(d, "OK", "EINVAL") && no_events_on_either_side(d);
}

bool unlimited_path(const Difference& d) {
  const Difference swapped{d.step, d.subject, d.reference};
  return !is_reference_4_17() && !is_guest(d.step.client) &&
         first_argument(d.step.payload).size() > 3072 && outcome(d.subject) == "EINVAL" &&
         only_initial_event(swapped);
}

bool default_release_permissions(const Difference& d) {
  return is_request(d, support::kGetPerms) && first_argument(d.step.payload) == "@releaseDomain" &&
         d.reference.reply.payload == zstrings({"n0"}) &&
         d.subject.reply.payload == zstrings({"n0", "r32757"}) && no_events_on_either_side(d);
}

bool special_permissions_event(const Difference& d) {
  return !is_reference_4_17() && is_request(d, support::kSetPerms) &&
         first_argument(d.step.payload).starts_with('@') && outcomes_are(d, "OK", "OK") &&
         has_no_events(d.subject);
}

// Removes a watch that only one daemon accepted.
void unwatch(Lockstep& pair, const Difference& d) {
  if (!is_request(d, support::kWatch) || d.subject.reply.is_error() == d.reference.reply.is_error())
    return;
  const auto list = arguments(d);
  Side& side = d.subject.reply.is_error() ? pair.reference() : pair.subject();
  side.execute_unobserved(d.step, support::kUnwatch, zstrings({list[0], list[1]}));
}

// Sets identical permissions on the node in both daemons.
void set_same_permissions(Lockstep& pair, const Difference& d) {
  if (d.reference.reply.is_error()) return;
  const std::string owner = is_guest(d.step.client) ? std::to_string(domid_of(d.step.client)) : "0";
  const std::string payload = zstrings({first_argument(d.step.payload), "n" + owner});
  pair.reference().execute_unobserved(d.step, support::kSetPerms, payload);
  pair.subject().execute_unobserved(d.step, support::kSetPerms, payload);
}

constexpr auto kIntendedDifferences = std::to_array<IntendedDifference>({
    {"B9", "WATCH with a depth: 4.17 returns EINVAL; vxenstored accepts it (feature bit 0x4)",
     depth_watch, unwatch},
    {"C5", "path of 2049 to 3072 bytes: 4.17 returns EINVAL; vxenstored allows it for dom0",
     long_path, unwatch},
    {"B18", "GET_DOMAIN_PATH with invalid domid: 4.17 uses atoi(); vxenstored returns EINVAL",
     domain_path_with_bad_domid, nullptr},
    {"L18",
     "IS_DOMAIN_INTRODUCED, RELEASE or RESUME with invalid domid: 4.17 uses atoi(); vxenstored "
     "returns EINVAL",
     query_with_bad_domid, nullptr},
    {"B16", "SET_TARGET with invalid domid: 4.17 uses atoi(); vxenstored returns EINVAL",
     set_target_with_bad_domid, nullptr},
    {"B14", "INTRODUCE with invalid domid: 4.17 assumes dom0; vxenstored returns EINVAL",
     introduce_with_bad_domid, nullptr},
    {"F5", "INTRODUCE of dom0: 4.17 rebinds the ring; vxenstored returns EINVAL", introduce_dom0,
     nullptr},
    {"B16", "SET_TARGET of dom0 to itself: 4.17 accepts it; vxenstored returns EINVAL (B15)",
     set_target_for_dom0, nullptr},
    {"B7", "GET_PERMS on a special node: 4.17 returns EINVAL; vxenstored supports it",
     special_permissions_read, nullptr},
    {"L20", "WATCH over quota: 4.17 returns E2BIG; vxenstored returns ENOSPC", watch_quota,
     nullptr},
    {"B8", "signed, padded, octal or out-of-range domid in permissions: only 4.17 accepts it",
     nonstandard_permission_number, set_same_permissions},
    {"B10", "UNWATCH of an invalid path: 4.17 returns ENOENT; vxenstored returns EINVAL",
     unwatch_malformed, nullptr},
    {"D11", "commit events: 4.17 orders by first access (even a read); vxenstored by first change",
     commit_order, nullptr},
    {"D8", "commit events: 4.17 checks parent permissions mid-commit; vxenstored at the end",
     mid_commit_parent_permissions, nullptr},
    {"D5", "RM events: 4.17 fires siblings in creation order; vxenstored in any order",
     sibling_order, nullptr},
    {"F9", "domain cleanup events: 4.17 fires in creation order; vxenstored in any order",
     destruction_event_order, nullptr},
    {"F9", "two domains destroyed together: 4.17 uses introduction order; vxenstored any order",
     simultaneous_destruction_order, nullptr},
    {"D18", "shutdown and destruction in one scan: 4.17 fires one @releaseDomain; vxenstored two",
     shutdown_and_destruction, nullptr},
    {"F13", "second shutdown without RESUME: only vxenstored fires @releaseDomain",
     shutdown_after_resumption, nullptr},
    {"C16", "permissions of destroyed domains: 4.17 lists but ignores them; vxenstored drops them",
     destroyed_domain_entries, nullptr},
    {"C16", "node with permissions of a destroyed domain: only vxenstored changes its generation",
     generation_after_destruction, nullptr},
    {"B0.9", "RELEASE events: 4.17 sends them before or after the reply; vxenstored before",
     release_order, nullptr},
    {"B19", "GET_FEATURE and SET_FEATURE: 4.17 returns ENOSYS; vxenstored supports them",
     feature_message, nullptr},
    {"B21", "GET_QUOTA and SET_QUOTA: 4.17 returns ENOSYS; vxenstored supports them", quota_message,
     nullptr},
    {"H2", "CONTROL help and quota: the daemons list different commands and quotas", control_text,
     nullptr},
    {"H2", "CONTROL quota with invalid domid: 4.17 uses atoi(); vxenstored returns EINVAL",
     control_quota_with_bad_domid, nullptr},
    {"H2", "CONTROL log without arguments: 4.17 returns EINVAL; vxenstored lists the switches",
     control_log_listing, nullptr},
    {"H2", "CONTROL log without arguments: only 4.20 pads the names of the switches",
     control_log_padding, nullptr},
    {"C5", "path of over 3072 bytes: 4.20 allows it for dom0; vxenstored returns EINVAL",
     unlimited_path, unwatch},
    {"B7", "default permissions of @releaseDomain: only vxenstored lists DOMID_ANY",
     default_release_permissions, nullptr},
    {"B8", "SET_PERMS on a special node: only 4.20 fires its watches", special_permissions_event,
     nullptr},
});

}  // namespace

std::span<const IntendedDifference> intended_differences() { return kIntendedDifferences; }

const IntendedDifference* find_intended_difference(const Difference& difference) {
  if (!difference.reference.failure.empty() || !difference.subject.failure.empty()) return nullptr;
  const auto found =
      std::find_if(kIntendedDifferences.begin(), kIntendedDifferences.end(),
                   [&](const IntendedDifference& entry) { return entry.applies(difference); });
  return found == kIntendedDifferences.end() ? nullptr : &*found;
}

}  // namespace vxs::differential
