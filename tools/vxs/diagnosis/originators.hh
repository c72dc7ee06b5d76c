// Says who started, shut down and destroyed a VM: the client, and what launched it.
#pragma once

#include <array>
#include <string>
#include <string_view>

#include "tools/vxs/diagnosis/model/lifecycle.hh"

namespace vxs::tools {

/// The texts are not escaped, and are empty if unknown or if the action has not happened.
struct Originator {
  std::string_view key;     ///< For JSON: "destroyed_by".
  std::string_view action;  ///< "Destroyed".
  std::string client{};     ///< "xl[812]".
  std::string launcher{};   ///< "run by cleanup[800], unit cron.service, login uid 1000".
  /// The most telling part of `launcher`: "cleanup". Empty if that is only a shell.
  std::string summary{};
  bool is_script = false;  ///< `summary` is a program, rather than a user or a unit.

  /// Returns "xl[812], run by cleanup[800], unit cron.service, login uid 1000".
  [[nodiscard]] std::string describe() const;
};

/// Returns the start, the last request to shut down and the destruction, in that order.
[[nodiscard]] std::array<Originator, 3> find_originators(const diagnosis::Lifecycle& vm);

}  // namespace vxs::tools
