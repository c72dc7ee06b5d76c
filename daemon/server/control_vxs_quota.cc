#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <map>
#include <vector>

#include "daemon/server/control_quota.hh"
#include "daemon/server/server.hh"
#include "protocol/arguments.hh"

namespace vxs::daemon {
namespace {

using protocol::Error;

// The longest possible trailer lines, for which each reply reserves space.
constexpr std::string_view kMoreRoom = "more 65535\n";
constexpr std::string_view kOmittedRoom = "omitted 18446744073709551615\n";

std::string pause_words(std::uint8_t reasons) {
  std::string words;
  const auto add = [&](PauseReason reason, std::string_view word) {
    if ((reasons & reason) != 0) words += fmt::format(" {}", word);
  };
  add(kPauseOutstanding, "outstanding");
  add(kPauseMemory, "memory");
  add(kPauseCredits, "credits");
  add(kPauseJournal, "journal");
  return words;
}

std::string describe(const Account& account) {
  const auto& memory = account.memory();
  std::string text = fmt::format(
      "domid {}\nlimited {}\nthrottled{}\ncredits {}\nmemory-parts {} {} {} {}\n",
      account.owner().domid, account.limited() ? 1 : 0, pause_words(account.blocked()),
      account.credits(), memory.nodes, memory.transactions, memory.watches, memory.queue);
  for (const auto& info : config::quota_infos()) {
    const auto& level = account.level(info.quota);
    text += fmt::format("{} {} {} {} {} {}\n", info.name, level.now, account.limit(info.quota),
                        level.highest, level.refused, level.refused_us);
  }
  return text;
}

/// Describes all instances of the domid at `it` and advances `it` past them. Pages are addressed by
/// domid, so one domid cannot span two pages. The instance that has a ring comes first, followed by
/// those with orphaned nodes, newest first. Instances that do not fit in one page are only counted.
std::string describe_lives(const Accounts::Map& accounts, Accounts::Map::const_iterator& at) {
  const DomId domid = at->first.domid;
  std::vector<const Account*> lives;
  for (; at != accounts.end() && at->first.domid == domid; ++at) {
    lives.insert(lives.begin(), at->second.get());
  }
  std::stable_partition(lives.begin(), lives.end(),
                        [](const Account* account) { return account->limited(); });
  std::string text;
  for (std::size_t i = 0; i < lives.size(); ++i) {
    const std::string one = describe(*lives[i]);
    if (text.size() + one.size() + kOmittedRoom.size() + kMoreRoom.size() >=
        protocol::kMaxPayload) {
      return text + fmt::format("omitted {}\n", lives.size() - i);
    }
    text += one;
  }
  return text;
}

}  // namespace

std::vector<DomId> stopped_by_quota(const Accounts& accounts) {
  std::map<DomId, std::int64_t> last_us;
  for (const auto& [owner, account] : accounts.all()) {
    for (const auto& info : config::quota_infos()) {
      const auto& level = account->level(info.quota);
      if (level.refused == 0 || info.soft || info.quota == config::Quota::kOutstanding) continue;
      last_us[owner.domid] = std::max<std::int64_t>(last_us[owner.domid], level.refused_us);
    }
  }
  std::vector<DomId> domids;
  for (const auto& [domid, when] : last_us) domids.push_back(domid);
  std::ranges::stable_sort(domids, std::greater(), [&](DomId domid) { return last_us[domid]; });
  return domids;
}

ControlResult control_vxs_quota(Server& server, ControlArgs args) {
  if (args.size() > 1) return tl::unexpected(Error::kInval);
  DomId first = 0;
  if (args.size() == 1) {
    const auto domid = protocol::parse_domid(args[0], protocol::EmptyDomId::kReject);
    if (!domid) return tl::unexpected(domid.error());
    first = *domid;
  }
  std::string reply;
  const auto& accounts = server.accounts().all();
  for (auto at = accounts.lower_bound({first, 0}); at != accounts.end();) {
    const DomId domid = at->first.domid;
    const std::string text = describe_lives(accounts, at);
    if (reply.size() + text.size() + kMoreRoom.size() >= protocol::kMaxPayload) {
      return reply + fmt::format("more {}\n", domid);
    }
    reply += text;
  }
  return reply;
}

}  // namespace vxs::daemon
