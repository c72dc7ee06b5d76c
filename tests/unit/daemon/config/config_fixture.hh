// Fixture that calls parse_config() as main() does, with an environment that the test controls.
#pragma once

#include <fstream>
#include <string>
#include <vector>

#include "daemon/config/options.hh"
#include "tests/support/temp_dir.hh"

#include <gtest/gtest.h>

namespace vxs::config {

class ConfigTest : public ::testing::Test {
 protected:
  ConfigTest() {
    environment_.working_directory = "/somewhere";
    environment_.default_config_file = dir_.path() + "/absent.toml";
  }

  tl::expected<Config, EarlyExit> parse(std::vector<std::string> arguments) {
    arguments.insert(arguments.begin(), "vxenstored");
    std::vector<const char*> argv;
    for (const std::string& argument : arguments) argv.push_back(argument.c_str());
    return parse_config(static_cast<int>(argv.size()), argv.data(), environment_);
  }

  /// Reloads the configuration as SIGHUP does. `before` is the configuration currently in use.
  Result<Config> reload(std::vector<std::string> arguments, const Config& before) {
    arguments.insert(arguments.begin(), "vxenstored");
    std::vector<const char*> argv;
    for (const std::string& argument : arguments) argv.push_back(argument.c_str());
    const int argc = static_cast<int>(argv.size());
    const ConfigFiles files = VXS_TRY(reread_files(argc, argv.data(), environment_));
    return reparse_config(argc, argv.data(), environment_, files, before.files);
  }

  /// Parses arguments that must be valid. Fails the test if they are not.
  Config parse_valid(const std::vector<std::string>& arguments) {
    auto config = parse(arguments);
    if (!config) {
      ADD_FAILURE() << config.error().message;
      return {};
    }
    return *config;
  }

  /// Parses arguments that must be invalid and returns the error message. If they are accepted,
  /// fails the test and returns "".
  std::string parse_error(const std::vector<std::string>& arguments) {
    const auto config = parse(arguments);
    if (config) {
      ADD_FAILURE() << "invalid arguments were accepted";
      return "";
    }
    EXPECT_EQ(config.error().exit_code, 1);
    return config.error().message;
  }

  std::string write_file(const std::string& text, const std::string& name = "test.toml") {
    const std::string path = dir_.path() + "/" + name;
    std::ofstream(path) << text;
    return path;
  }

  support::TempDir dir_;
  Environment environment_;
};

}  // namespace vxs::config
