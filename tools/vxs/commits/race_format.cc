#include "tools/vxs/commits/race_format.hh"

#include <fmt/format.h>

#include <array>

#include "store/base/time_text.hh"
#include "tools/vxs/commits/entry.hh"
#include "tools/vxs/output/display.hh"
#include "tools/vxs/output/json.hh"

namespace vxs::tools {
namespace {

std::string format_race_interval(const reader::Race& race) {
  const std::int64_t us = race.interval_us;
  // A trace log or syslog has only whole seconds.
  if (race.other.source().is_ingested() && race.other.time_us % kSecondUs == 0 &&
      us % kSecondUs == 0)
    return "under " + format_elapsed(us + kSecondUs);
  return us < kSecondUs / 1000 ? "under 1 ms" : format_elapsed(us);
}

}  // namespace

StyledText describe_race(const reader::Race& race, reader::VmLabels& labels) {
  using enum reader::Race::Kind;
  const std::string when = fmt::format("{} {} #{} by {}", format_race_interval(race),
                                       race.kind == kEarlyDenial ? "before" : "after",
                                       race.other.seq(), commit_client(race.other, labels));
  switch (race.kind) {
    case kRecreated:
      return {Colour::kYellow, fmt::format("recreated {} {} removed it",
                                           labels.path(race.other, race.path) + ',', when)};
    case kEarlyDenial:
      return {Colour::kYellow, "denied " + when + " granted the permission"};
    case kSuspicion:
      break;
  }
  return {Colour::kMagenta,
          "suspected race: " + when + " wrote " + labels.path(race.other, race.path)};
}

Json races_json(const std::optional<reader::Race>& race, reader::VmLabels& labels) {
  constexpr std::array kNames{"suspicion", "recreated", "early_denial"};
  Json list = Json::array();
  if (!race) return list;
  list.push_back({{"kind", kNames.at(static_cast<std::size_t>(race->kind))},
                  {"path", race->path},
                  {"seq", race->other.seq()},
                  {"client", commit_client(race->other, labels)},
                  {"time", commit_time_json(race->other)},
                  {"message", describe_race(*race, labels).text}});
  return list;
}

}  // namespace vxs::tools
