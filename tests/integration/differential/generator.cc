#include "tests/integration/differential/generator.hh"

#include <algorithm>
#include <array>
#include <span>
#include <utility>

#include "tests/fakexen/machine.hh"
#include "tests/integration/differential/servers.hh"
#include "tests/support/wire_client.hh"

namespace vxs::differential {
namespace {

using namespace std::string_literals;
using support::zstrings;

constexpr std::array<const char*, 7> kNames = {"a", "b", "c", "dd", "x-1", "y_2", "z@z"};
constexpr std::array<const char*, 5> kTokens = {"t", "u", "", "two words", "TOK|ffff|01"};
constexpr std::array<const char*, 2> kSpecialPaths = {"@introduceDomain", "@releaseDomain"};
constexpr unsigned kPhaseLength = 300;
// The ring's frame number. oxenstored maps it; C xenstored ignores it (A22).
const std::string kRingGfn = std::to_string(fakexen::kStoreGfn);
constexpr size_t kMaxRecentWatches = 40;

struct Weight {
  uint32_t type;
  unsigned weight;
};
constexpr Weight kWeights[] = {{support::kWrite, 200},
                               {support::kRead, 130},
                               {support::kMkdir, 60},
                               {support::kRm, 80},
                               {support::kDirectory, 80},
                               {support::kDirectoryPart, 40},
                               {support::kGetPerms, 60},
                               {support::kSetPerms, 70},
                               {support::kWatch, 80},
                               {support::kUnwatch, 40},
                               {support::kResetWatches, 4},
                               {support::kGetDomainPath, 12},
                               {support::kIsDomainIntroduced, 12},
                               {support::kRelease, 6},
                               {support::kResume, 6},
                               {support::kSetTarget, 6},
                               {support::kIntroduce, 6},
                               {support::kControl, 6},
                               {support::kTransactionStart, 12},
                               {support::kTransactionEnd, 6},
                               {support::kGetFeature, 2},
                               {support::kSetFeature, 2},
                               {support::kGetQuota, 2},
                               {support::kSetQuota, 2},
                               {support::kWatchEvent, 1},
                               {support::kError, 1},
                               {20, 1},
                               {27, 1},
                               {65535, 1},
                               {0xFFFFFFFF, 1}};

// Extra toolstack requests for sockets in a run with guests. 4.17 does not serve a guest until it
// has been introduced.
constexpr Weight kToolstackWeights[] = {{support::kIntroduce, 25},
                                        {support::kRelease, 10},
                                        {support::kResume, 10},
                                        {support::kSetTarget, 12},
                                        {support::kIsDomainIntroduced, 15}};

uint32_t draw(std::span<const Weight> weights, std::mt19937_64& random) {
  unsigned total = 0;
  for (const Weight& entry : weights) total += entry.weight;
  auto remaining_weight = static_cast<unsigned>(random() % total);
  for (const Weight& entry : weights) {
    if (remaining_weight < entry.weight) return entry.type;
    remaining_weight -= entry.weight;
  }
  return weights.back().type;
}

constexpr size_t kMaxPayload = 4096;

// 4.17 crashes on GET_PERMS or SET_PERMS for a nonexistent special node.
bool crashes_stock_daemon(const Step& step) {
  const std::string_view path = first_argument(step.payload);
  return (step.type == support::kGetPerms || step.type == support::kSetPerms) &&
         path.starts_with('@') && path != "@releaseDomain" && path != "@introduceDomain";
}

// The outcome of this request in 4.17 depends on earlier requests, so it cannot be compared.
bool has_unpredictable_outcome(const Step& step) {
  return is_reference_4_17() && step.type == support::kSetPerms && is_guest(step.client) &&
         first_argument(step.payload).starts_with('@');
}

// When the domain that owns the root node is destroyed, 4.17 removes the whole tree. vxenstored
// reassigns the root to dom0.
bool gives_root_to_guest(const Step& step) {
  const std::string_view path = first_argument(step.payload);
  return step.type == support::kSetPerms && path == "/" && step.payload.size() > 4 &&
         step.payload.compare(3, 2, "0\0"s) != 0;
}

// For path lengths between the two daemons' limits (C5), only one daemon would create the node.
bool creates_on_one_side_only(const Step& step) {
  return (step.type == support::kWrite || step.type == support::kMkdir) &&
         first_argument(step.payload).size() > 2048 && first_argument(step.payload).size() <= 3072;
}

// Returns true if requests of this type may be sent with a malformed payload. For the excluded
// types, such a payload crashes 4.17, which interprets errno 0 as "reply already sent".
// vxenstored's conformance tests cover these cases.
bool may_be_mangled(uint32_t type) {
  return type != support::kRead && type != support::kDirectory && type != support::kGetPerms &&
         type != support::kMkdir && type != support::kRm;
}

}  // namespace

unsigned Generator::random_below(unsigned bound) {
  // Avoid uniform_int_distribution, whose output differs between standard libraries.
  return static_cast<unsigned>(random_() % bound);
}

std::vector<Step> Generator::setup_steps() const {
  std::vector<Step> steps;
  for (const std::string_view region : kRegions) {
    steps.push_back({Kind::kRequest, 0, support::kMkdir, zstrings({region}), kNoTransaction});
  }
  if (workload_ == Workload::kSockets) return steps;
  const std::array<std::string, 5> permissions = {zstrings({"n0", "r1", "w2"}), zstrings({"b0"}),
                                                  zstrings({"r0", "b3"}), zstrings({"w0"}),
                                                  zstrings({"b0", "n4"})};
  for (size_t i = 0; i < permissions.size(); ++i) {
    steps.push_back({Kind::kRequest, 0, support::kSetPerms,
                     zstrings({kRegions[i]}) + permissions[i], kNoTransaction});
  }
  steps.push_back({Kind::kRequest, 0, support::kSetPerms,
                   zstrings({"@introduceDomain", "n0", "r1"}), kNoTransaction});
  steps.push_back({Kind::kRequest, 0, support::kSetPerms,
                   zstrings({"@releaseDomain", "n0", "r1", "r2"}), kNoTransaction});
  return steps;
}

unsigned Generator::client(const StepFilter& filter) {
  if (workload_ != Workload::kSockets && !one_in(3)) {
    const unsigned guest = client_index(1 + random_below(kGuests));
    if (filter.guest_state().reachable[guest]) return guest;
  }
  return random_below(kSockets);
}

std::vector<Step> Generator::domain_setup_steps(uint32_t domid) {
  const std::string number = std::to_string(domid);
  const std::string domain_path = "/local/domain/" + number;
  std::vector<Step> steps;
  const auto request = [&](uint32_t type, const std::string& payload) {
    steps.push_back({Kind::kRequest, 0, type, payload, kNoTransaction});
  };
  if (!one_in(3)) request(support::kRm, zstrings({domain_path}));
  request(support::kMkdir, zstrings({domain_path}));
  request(support::kSetPerms,
          zstrings({domain_path, "n" + number, "r" + std::to_string(1 + random_below(kGuests))}));
  if (!one_in(5)) request(support::kIntroduce, zstrings({number, kRingGfn, "1"}));
  if (domid > 1 && one_in(3)) {
    request(support::kSetTarget, zstrings({number, std::to_string(1 + random_below(domid - 1))}));
  }
  return steps;
}

Step Generator::machine_step(const StepFilter& filter) {
  const uint32_t domid = 1 + random_below(kGuests);
  const std::string name = zstrings({std::to_string(domid)});
  if (!filter.guest_state().exists[client_index(domid)]) {
    for (Step& step : domain_setup_steps(domid)) pending_steps_.push_back(std::move(step));
    return {Kind::kCreate, 0, random_below(3), name, kNoTransaction};
  }
  switch (random_below(10)) {
    case 0:
    case 1:
    case 2:
      return {Kind::kShutdown, 0, random_below(4), name, kNoTransaction};
    case 3:
      return {Kind::kResumeDomain, 0, 0, name, kNoTransaction};
    case 4:
      pending_steps_.push_back({Kind::kRequest, 0, support::kIntroduce,
                                zstrings({std::to_string(domid), kRingGfn, "1"}), kNoTransaction});
      return {Kind::kSoftReset, 0, 0, name, kNoTransaction};
    case 5:
      return {Kind::kDestroy, 0, 0, name + zstrings({std::to_string(domid % kGuests + 1)}),
              kNoTransaction};
    default:
      return {Kind::kDestroy, 0, 0, name, kNoTransaction};
  }
}

std::string Generator::long_path() {
  // Choose a length close to one of the limits in C5: 2048 (4.17) or 3072 (the absolute path).
  constexpr std::array<unsigned, 3> kLengths = {2048, 2048, 3072};
  const unsigned limit = pick(kLengths);
  const unsigned length = limit + random_below(7) - 3;
  std::string path = one_in(2) ? "/r0" : "/local/domain/12345";
  while (path.size() + 202 < length) path += "/" + std::string(200, 'n');
  return path + "/" + std::string(length - path.size() - 1, 'm');
}

std::string Generator::edge_case_path() {
  constexpr std::array<const char*, 31> kEdgeCases = {"/",
                                                      "/",
                                                      "/tool",
                                                      "/tool/xenstored",
                                                      "/local/domain",
                                                      "/local",
                                                      "/new",
                                                      "/new/a",
                                                      "//",
                                                      "/r0/",
                                                      "/r0//a",
                                                      "//r0",
                                                      "/r1/a b",
                                                      "/r1/.",
                                                      "/r1/a+b",
                                                      "/r1/a:b",
                                                      "/r1/~a",
                                                      "/r1/a\x80",
                                                      "r0/",
                                                      "",
                                                      ".",
                                                      "@releaseDomain",
                                                      "@introduceDomain",
                                                      "@releaseDomain",
                                                      "@introduceDomain",
                                                      "@foo",
                                                      "@",
                                                      "a@b",
                                                      "/@r",
                                                      "/r2/@b",
                                                      "/local/domain/7"};
  return pick(kEdgeCases);
}

std::string Generator::path(const std::string& region, unsigned client) {
  const unsigned kind = random_below(100);
  if (kind < 8) return edge_case_path();
  if (kind < 9) return long_path();
  std::string path;
  if (region == "/local" && one_in(2)) {
    path = pick(kNames);  // A relative path (C4).
  } else if (region == "/local") {
    const uint32_t other =
        workload_ == Workload::kSockets ? (one_in(4) ? 7 : 0) : random_below(kGuests + 1);
    path =
        "/local/domain/" + std::to_string(is_guest(client) && one_in(2) ? domid_of(client) : other);
  } else {
    path = region;
  }
  const unsigned depth = random_below(4);
  for (unsigned i = 0; i < depth; ++i) path += "/"s + pick(kNames);
  // Long child names produce listings that do not fit into one reply.
  if (region == "/r4" && one_in(3))
    path = "/r4/" + std::string(240, 'L') + std::to_string(random_below(40));
  return path;
}

std::string Generator::value() {
  const unsigned kind = random_below(20);
  if (kind == 0) return std::string(random_below(1900), 'V');
  if (kind == 1) return "with\0nul"s;
  if (kind == 2) return "";
  return "v" + std::to_string(random_below(1000));
}

std::string Generator::permissions() {
  constexpr std::array<char, 4> kLetters = {'n', 'r', 'w', 'b'};
  constexpr std::array<const char*, 11> kInvalidEntries = {
      "", "n", "x0", "0", "rr1", "n 1", "r0x10", "w010", "n1x", "r-1", "w65536"};
  std::string list;
  const unsigned count = one_in(30) ? 0 : 1 + random_below(4);
  for (unsigned i = 0; i < count; ++i) {
    if (one_in(30)) {
      list += pick(kInvalidEntries);
    } else {  // Use separate statements so that the order of random draws is compiler-independent.
      const unsigned domid = one_in(2) ? 0 : random_below(workload_ == Workload::kSockets ? 12 : 7);
      list += pick(kLetters);
      list += std::to_string(domid);
    }
    list += '\0';
  }
  return list;
}

std::string Generator::token(const std::string& path) {
  // Occasionally use a token so long that events for deeper paths are oversized and dropped (B9).
  if (path.size() < 20 && one_in(100)) return std::string(3800 + random_below(250), 'T');
  return pick(kTokens);
}

std::string Generator::domid() {
  constexpr std::array<const char*, 14> kDomids = {"0",     "1",     "7",     "007",        "32751",
                                                   "32752", "65535", "65536", "4294967296", "",
                                                   "x",     "1x",    "-1",    " 1"};
  // Use only valid domids when there are guests. 4.17 parses invalid ones with atoi(), and might
  // introduce or release a guest that vxenstored does not.
  if (workload_ != Workload::kSockets) return std::to_string(1 + random_below(kGuests + 1));
  return one_in(2) ? std::to_string(random_below(9)) : std::string(pick(kDomids));
}

std::string Generator::introduce_payload() {
  if (workload_ == Workload::kSockets) return zstrings({domid(), "4096", one_in(3) ? "0" : "5"});
  return zstrings({domid(), kRingGfn, one_in(8) ? "0" : one_in(8) ? "5" : "1"});
}

std::string Generator::control_payload() {
  switch (random_below(8)) {
    case 0:
      return zstrings({"check"});
    case 1:
      return zstrings({"print", "hello"});
    case 2:
      return zstrings({"help"});
    case 3:
      return zstrings({"quota"});
    case 4:
      return zstrings({"log", "nonsense"});
    case 5:
      return zstrings({"print"});
    case 6:
      return zstrings({"check", "more"});
    default:
      return zstrings({"no-such-command"});
  }
}

std::string Generator::payload_for(uint32_t type, const std::string& path) {
  switch (type) {
    case support::kWrite:
      return zstrings({path}) + value();
    case support::kSetPerms:
      return zstrings({path}) + permissions();
    case support::kDirectoryPart:
      return zstrings({path, std::to_string(random_below(30))});
    case support::kWatch: {
      // Prefer paths near the root, which match many changes.
      std::string target_path = one_in(6) ? "/" : one_in(3) ? std::string(pick(kRegions)) : path;
      if (workload_ != Workload::kSockets && one_in(8)) target_path = pick(kSpecialPaths);
      std::string watch = zstrings({target_path, token(target_path)});
      recent_watches_.push_back(watch);
      if (recent_watches_.size() > kMaxRecentWatches)
        recent_watches_.erase(recent_watches_.begin());
      if (one_in(25)) watch += zstrings({std::to_string(random_below(3))});
      return watch;
    }
    case support::kUnwatch:
      return recent_watches_.empty() || one_in(5) ? zstrings({path, token(path)})
                                                  : pick(recent_watches_);
    case support::kResetWatches:
    case support::kTransactionStart:
      return "\0"s;
    case support::kTransactionEnd:
      return zstrings({one_in(2) ? "X" : "TT"});
    case support::kControl:
      return control_payload();
    case support::kIntroduce:
      return introduce_payload();
    case support::kSetTarget:
      return zstrings({domid(), domid()});
    case support::kGetDomainPath:
    case support::kIsDomainIntroduced:
    case support::kRelease:
    case support::kResume:
      return zstrings({domid()});
    case support::kSetFeature:
    case support::kSetQuota:
      return zstrings({domid(), "1"});
    case support::kGetFeature:
    case support::kGetQuota:
      return one_in(2) ? "" : zstrings({domid()});
    default:
      return zstrings({path});
  }
}

std::string Generator::mangle_payload(std::string payload) {
  switch (random_below(5)) {
    case 0:
      if (!payload.empty()) payload.pop_back();
      break;
    case 1:
      payload += '\0';
      break;
    case 2:
      payload += "more";
      break;
    case 3:
      payload += "more\0"s;
      break;
    default:
      payload = payload.substr(0, payload.find('\0'));
      break;
  }
  return payload;
}

Step Generator::request(const StepFilter& filter) {
  Step step;
  step.client = client(filter);
  std::string region(pick(kRegions));
  if (one_in(2)) step.slot = static_cast<int>(random_below(kSlots));
  if (filter.is_open(step.client, step.slot)) {
    region = filter.region(step.client, step.slot);
  } else {
    step.slot = one_in(40) ? kBogusTransaction : kNoTransaction;
  }
  if (one_in(50)) {
    step.kind = Kind::kListAll;
    step.payload = path(one_in(2) ? "/r4" : region, step.client);
    if (one_in(2)) step.payload = "/r4";
    return step;
  }
  const bool toolstack = workload_ != Workload::kSockets && !is_guest(step.client) && one_in(10);
  step.type = draw(toolstack ? std::span<const Weight>(kToolstackWeights) : kWeights, random_);
  // A raw TRANSACTION_START has no slot to store a new ID in, so make sure that it fails.
  const bool start = step.type == support::kTransactionStart;
  const bool end = step.type == support::kTransactionEnd;
  if (step.slot == kNoTransaction && (start || (end && one_in(2)))) step.slot = kBogusTransaction;
  std::string target_path = path(region, step.client);
  const bool is_listing = step.type == support::kDirectory || step.type == support::kDirectoryPart;
  if (is_listing && one_in(6)) target_path = "/r4";
  // Rarely remove a region root, so that regions can grow large.
  if (step.type == support::kRm && target_path == region && !one_in(6)) target_path += "/a";
  step.payload = payload_for(step.type, target_path);
  if (step.type == support::kWrite && one_in(12)) step.kind = Kind::kBurst;
  if (may_be_mangled(step.type) && one_in(25))
    step.payload = mangle_payload(std::move(step.payload));
  return step;
}

Step Generator::transaction_step(const StepFilter& filter) {
  Step step;
  step.client = client(filter);
  step.slot = static_cast<int>(random_below(kSlots));
  if (filter.is_open(step.client, step.slot)) {
    step.kind = Kind::kEnd;
    step.payload = zstrings({one_in(4) ? "F" : "T"});
  } else {
    step.kind = Kind::kStart;
    step.payload = pick(kRegions);
  }
  return step;
}

bool Generator::may_poison_transaction(const Step& step) const {
  const bool is_write = step.type == support::kWrite || step.type == support::kMkdir ||
                        step.type == support::kRm || step.type == support::kSetPerms;
  const bool may_fail =
      workload_ == Workload::kSmallQuotas || first_argument(step.payload).starts_with("/r4");
  return may_fail && is_guest(step.client) && step.slot >= 0 && is_write;
}

Step Generator::candidate_step(const StepFilter& filter) {
  if (workload_ != Workload::kSockets && one_in(40)) return machine_step(filter);
  if (one_in(500)) return {Kind::kReconnect, random_below(kSockets), 0, "", kNoTransaction};
  if (one_in(8)) return transaction_step(filter);
  return request(filter);
}

Step Generator::next(const StepFilter& filter) {
  if (phase_steps_left_-- == 0) {
    constexpr std::array<unsigned, 4> kOpenTransactionLimits = {0, 1, 3, 5};
    phase_steps_left_ = kPhaseLength;
    max_open_transactions_ = pick(kOpenTransactionLimits);
  }
  for (const std::string_view region : kRegions) {
    const Step recreate{Kind::kRequest, 0, support::kMkdir, zstrings({region}), kNoTransaction};
    if (filter.is_root_missing(region) && one_in(5)) return recreate;
  }
  while (!pending_steps_.empty()) {
    Step step = std::move(pending_steps_.front());
    pending_steps_.pop_front();
    if (filter.admits(step)) return step;
  }
  for (;;) {
    Step step = candidate_step(filter);
    if (step.kind == Kind::kStart && filter.open_count() >= max_open_transactions_) continue;
    if (step.payload.size() > kMaxPayload || crashes_stock_daemon(step) ||
        has_unpredictable_outcome(step) || gives_root_to_guest(step) ||
        creates_on_one_side_only(step) || may_poison_transaction(step)) {
      continue;
    }
    if (filter.admits(step)) return step;
  }
}

}  // namespace vxs::differential
