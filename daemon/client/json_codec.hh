// Converts the values in status.hh and lists.hh to and from JSON. Private to this library.
#pragma once

#include <cmath>
#include <concepts>
#include <cstddef>
#include <string>
#include <tuple>
#include <utility>

#include <nlohmann/json.hpp>

#include "protocol/escape.hh"

namespace vxs::client {

using WireJson = nlohmann::json;

/// Strings are escaped, because JSON cannot hold arbitrary bytes. Fractions keep one decimal. A
/// struct becomes the array of its columns().
template <typename T>
[[nodiscard]] WireJson encode(const T& value) {
  if constexpr (std::same_as<T, std::string>) {
    return protocol::escaped(value);
  } else if constexpr (std::same_as<T, double>) {
    return std::round(value * 10) / 10;
  } else if constexpr (std::integral<T>) {
    return value;
  } else if constexpr (requires { value.begin(); }) {
    WireJson array = WireJson::array();
    for (const auto& element : value) array.push_back(encode(element));
    return array;
  } else {
    return std::apply([](const auto&... column) { return WireJson::array({encode(column)...}); },
                      T::columns(value));
  }
}

/// The inverse of encode(). Returns false if `json` is not a valid T. Ignores additional columns.
template <typename T>
[[nodiscard]] bool decode(const WireJson& json, T& value) {
  if constexpr (std::same_as<T, std::string>) {
    const auto bytes = json.is_string() ? protocol::unescape(json.get<T>()) : std::nullopt;
    if (!bytes) return false;
    value = *bytes;
  } else if constexpr (std::same_as<T, bool> || std::same_as<T, double>) {
    if (!(std::same_as<T, bool> ? json.is_boolean() : json.is_number())) return false;
    json.get_to(value);
  } else if constexpr (std::integral<T>) {
    const bool fits = json.is_number_unsigned()
                          ? std::in_range<T>(json.get<std::uint64_t>())
                          : json.is_number_integer() && std::in_range<T>(json.get<std::int64_t>());
    if (!fits) return false;
    json.get_to(value);
  } else if (!json.is_array()) {
    return false;
  } else if constexpr (requires { value.begin(); }) {
    for (const WireJson& element : json) {
      if (!decode(element, value.emplace_back())) return false;
    }
  } else {
    std::size_t i = 0;
    const auto next = [&](auto& column) { return i < json.size() && decode(json[i++], column); };
    return std::apply([&](auto&... column) { return (next(column) && ...); }, T::columns(value));
  }
  return true;
}

}  // namespace vxs::client
