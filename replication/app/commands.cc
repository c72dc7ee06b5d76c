#include "replication/app/commands.hh"

#include <utility>

#include "daemon/client/pool_commands.hh"
#include "daemon/config/pool_values.hh"

namespace vxs::replication {

Command Command::of_pool(const std::string& command_name) {
  const client::PoolCommand* const entry = client::find_pool_command(command_name);
  Command command(command_name, std::string(entry->summary));
  command.is_query = [entry] { return entry->kind == client::PoolCommand::Kind::kQuery; };
  return command;
}

cli11::Option& Command::add_setting(std::string names, const std::string& key, std::string help) {
  const cli11::Option::Parser record = [values = overrides, key](const std::string& value) {
    (*values)[key].push_back(value);
    return config::check_pool_value(key, value);
  };
  return add(std::move(names), record, std::move(help));
}

cli11::Option::Parser name_parser(std::string& target) {
  return cli11::text_parser(target, config::is_valid_name, config::kNameSyntax);
}

cli11::Option::Parser name_parser(std::vector<std::string>& target) {
  return [&target](const std::string& text) { return name_parser(target.emplace_back())(text); };
}

}  // namespace vxs::replication
