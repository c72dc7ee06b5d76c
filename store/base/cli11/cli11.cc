#include "store/base/cli11/cli11.hh"

namespace vxs::cli11 {

std::shared_ptr<CLI::App> make_app(const std::string& description, const std::string& name) {
  return std::make_shared<CLI::App>(description, name);
}

CLI::App* add_subcommand(CLI::App& parent, const std::string& name,
                         const std::string& description) {
  return parent.add_subcommand(name, description);
}

void parse(CLI::App& app, int argc, const char* const* argv) { app.parse(argc, argv); }

}  // namespace vxs::cli11
