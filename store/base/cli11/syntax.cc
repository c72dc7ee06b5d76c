#include "store/base/cli11/syntax.hh"

#include <type_traits>

namespace vxs::tools {

void add_option(CLI::App& app, const Option& option) {
  CLI::Option* const added = std::visit(
      [&]<typename Target>([[maybe_unused]] Target target) {
        if constexpr (std::is_same_v<Target, Option::Ignored>) {
          return app.add_flag(option.names)->description(option.help);
        } else if constexpr (std::is_same_v<Target, bool*>) {
          return app.add_flag(option.names, *target, option.help);
        } else {
          return app.add_option(option.names, *target, option.help);
        }
      },
      option.target);
  added->required(option.is_required);
  // A repeatable option takes one value each time, so that operands may follow it.
  if (!added->get_positional()) added->allow_extra_args(false);
  if (!option.value_name.empty()) added->type_name(option.value_name);
  if (!option.choices.empty()) added->check(CLI::IsMember(option.choices));
  if (option.max_values) added->expected(0, *option.max_values);
  if (option.normalise != nullptr) added->transform(option.normalise);
  if (!option.needed.empty()) added->needs(app.get_option(option.needed));
  for (const std::string& name : option.excluded) added->excludes(app.get_option(name));
}

}  // namespace vxs::tools
