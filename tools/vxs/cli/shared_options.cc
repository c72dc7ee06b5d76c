#include "tools/vxs/cli/shared_options.hh"

#include "store/base/numbers.hh"
#include "store/base/text.hh"

namespace vxs::tools {

void add_at_option(Command& command, std::string& revision) {
  command.add("--at", &revision, "Answer as of this revision, ignoring later changes").takes("REV");
}

void add_period_option(Command& command, bool& is_set) {
  command.add("--period", &is_set, "With --json, first print the period that the list covers");
}

void add_by_option(Command& command, std::vector<std::string>& authors) {
  command.add("--by,--author", &authors, "Select by author (repeatable; alias: --author)")
      .takes("AUTHOR");
}

void add_selection_options(Command& command, SelectionOptions& selection) {
  command.add("FILTER", &selection.operands,
              "Select VMs, each optionally followed by a device (vif0, xvda) or relative path; a "
              "PATH or glob; a range "
              "(A..B); or the last REV. A bare number is a domid; write ..83 for a revision. A "
              "PATH includes its descendants, but a glob does not: * matches within one component "
              "and ** any number of components");
  command.add("--since", &selection.since, "Select changes after this revision").takes("REV");
  command.add("--until", &selection.until, "Select changes up to this revision").takes("REV");
  add_by_option(command, selection.by);
  command
      .add("--vm", &selection.vm,
           "Select this VM, even if its name is also a revision (repeatable)")
      .takes("VM");
  command
      .add("--op", &selection.op,
           "Select one operation (create, write, rm, perms, watch, unwatch), domain event "
           "(introduced, shutdown, "
           "resumed, uuid-changed, released, refused) or internal commit type (snapshot, gap, "
           "split)")
      .takes("OP");
  command.add("--value", &selection.value, "Select changes whose new value contains TEXT")
      .takes("TEXT");
  command
      .add("--grep", &selection.grep,
           "Search subjects, paths and new values with an extended regular expression")
      .takes("REGEX");
  command.add("-i,--ignore-case", &selection.ignore_case, "Ignore case in --grep");
}

std::optional<std::uint64_t> take_count_operand(std::vector<std::string>& operands) {
  std::optional<std::uint64_t> last;
  std::erase_if(operands, [&](std::string_view text) {
    const auto count =
        consume_prefix(text, "-") ? parse_integer<std::uint64_t>(text) : std::nullopt;
    if (count) last = count;
    return count.has_value();
  });
  return last;
}

}  // namespace vxs::tools
