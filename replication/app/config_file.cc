// toml++ is confined to this file.
#define TOML_EXCEPTIONS 0
#include <fmt/format.h>
#include <toml++/toml.h>

#include <optional>

#include "replication/app/config_file.hh"

#include "daemon/host/config/toml_limits.hh"
#include "store/base/result.hh"

namespace vxs::replication {
namespace {

std::optional<std::string> scalar_to_string(const toml::node& node) {
  if (const auto* text = node.as_string()) return **text;
  if (const auto* number = node.as_integer()) return std::to_string(**number);
  if (const auto* flag = node.as_boolean()) return **flag ? "true" : "false";
  return std::nullopt;
}

std::optional<std::vector<std::string>> node_to_strings(const toml::node& node) {
  std::vector<std::string> values;
  if (const auto* array = node.as_array()) {
    for (const toml::node& element : *array) {
      const auto text = scalar_to_string(element);
      if (!text) return std::nullopt;
      values.push_back(*text);
    }
    return values;
  }
  const auto text = scalar_to_string(node);
  if (!text) return std::nullopt;
  values.push_back(*text);
  return values;
}

Result<void> append_section(const toml::table& table, const std::string& section,
                            std::vector<ConfigValue>& result) {
  for (const auto& [key, node] : table) {
    auto values = node_to_strings(node);
    if (!values) {
      return invalid(fmt::format(
          "{}: invalid value for {}: expected a string, integer, boolean or an array of these",
          node.source().begin.line, key.str()));
    }
    result.push_back({section, std::string(key.str()), *std::move(values)});
  }
  return {};
}

}  // namespace

Result<std::vector<ConfigValue>> parse_config_text(std::string_view text) {
  if (config::has_too_many_dots(text)) return invalid(fmt::format("1: {}", config::kTooManyDots));
  const toml::parse_result document = toml::parse(text);
  if (!document) {
    const toml::parse_error& error = document.error();
    return invalid(fmt::format("{}: {}", error.source().begin.line, error.description()));
  }
  std::vector<ConfigValue> result;
  for (const char* section : {"replication", "ha-store"}) {
    const toml::table* table = document.table()[section].as_table();
    if (table == nullptr) continue;
    VXS_TRY(append_section(*table, section, result));
  }
  const toml::table* fleet = document.table()["fleet"].as_table();
  if (fleet == nullptr) return result;
  for (const auto& [name, node] : *fleet) {
    if (node.as_table() == nullptr) {
      return invalid(fmt::format(
          "{}: invalid entry in [fleet]: expected one section per pool, such as [fleet.paris]",
          node.source().begin.line));
    }
    VXS_TRY(append_section(*node.as_table(), fmt::format("fleet.{}", name.str()), result));
  }
  return result;
}

}  // namespace vxs::replication
