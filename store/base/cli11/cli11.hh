// CLI11, with its parser and formatters compiled once.
//
// CLI11 2.1 consists of inline functions only. A file that constructs a CLI::App or calls its
// parse() compiles most of the library again, so use these functions for both.
#pragma once

#include <memory>
#include <string>

#include <CLI/CLI.hpp>

namespace vxs::cli11 {

/// Creates a top-level command. If `name` is empty, parse() takes the name from argv[0].
[[nodiscard]] std::shared_ptr<CLI::App> make_app(const std::string& description,
                                                 const std::string& name = "");

/// Adds a subcommand, which `parent` owns.
CLI::App* add_subcommand(CLI::App& parent, const std::string& name, const std::string& description);

/// Parses a command line. Throws CLI::ParseError for an error, and for --help and --version.
void parse(CLI::App& app, int argc, const char* const* argv);

}  // namespace vxs::cli11
