#include "store/history/format/repair_state.hh"

#include <algorithm>

#include "store/base/numbers.hh"
#include "store/base/text.hh"

namespace vxs::store {

// The file contains one line: SEQ IS_DUE HAS_SET_ASIDE SUSPECT CAUSE.
Result<std::optional<RepairState>> RepairState::read(RepositoryFiles& files) {
  if (!files.env().exists(files.path() + "/vxenstored/" + std::string(kFile))) {
    return std::optional<RepairState>();
  }
  const auto text = VXS_TRY(files.read_verified_state(kFile));
  if (text.empty()) return std::optional(RepairState{.cause = "corrupt file repair-state"});
  std::string_view rest = text;
  const auto next = [&rest] { return parse_integer<Seq>(consume_until(rest, ' ')).value_or(0); };
  RepairState state;
  state.seq = next();
  state.is_due = next() != 0;
  state.has_set_aside = next() != 0;
  state.suspect = static_cast<Suspect>(std::min(next(), static_cast<Seq>(Suspect::kEverything)));
  state.cause = consume_until(rest, '\n');
  return std::optional(std::move(state));
}

Result<void> RepairState::write(RepositoryFiles& files) const {
  return files.write_state(
      kFile, std::to_string(seq) + (is_due ? " 1" : " 0") + (has_set_aside ? " 1 " : " 0 ") +
                 std::to_string(static_cast<int>(suspect)) + ' ' + cause + '\n');
}

}  // namespace vxs::store
