#include "daemon/config/config_files.hh"

#include <algorithm>
#include <filesystem>
#include <system_error>
#include <utility>

#include "store/base/numbers.hh"
#include "store/base/read_text.hh"
#include "store/base/text.hh"

namespace vxs::config {
namespace {

/// vxenstored-enable writes this drop-in.
constexpr std::string_view kGeneratedSuffix = "/00-enable.toml";

std::filesystem::path drop_in_directory(std::filesystem::path main_file) {
  if (main_file.extension() == ".toml") main_file.replace_extension();
  return main_file += ".d";
}

Result<std::vector<std::string>> list_drop_ins(const std::string& main_file) {
  const std::filesystem::path directory = drop_in_directory(main_file);
  std::vector<std::string> names;
  std::error_code error;
  if (!std::filesystem::is_directory(directory, error)) return names;
  for (std::filesystem::directory_iterator entry(directory, error), end; !error && entry != end;
       entry.increment(error)) {
    const std::string name = entry->path().filename();
    if (name.starts_with('.') || !name.ends_with(".toml")) continue;
    // Keep an entry of unknown type, such as a dangling link, so that reading it reports the error.
    std::error_code unknown_type;
    if (entry->is_regular_file(unknown_type) || unknown_type) names.push_back(entry->path());
  }
  if (error) return os_error("cannot read", directory.string(), error.value());
  std::ranges::sort(names);
  return names;
}

/// Appends `field` in the form "<length>:<bytes>".
void append_field(std::string& output, std::string_view field) {
  output += std::to_string(field.size()) + ':';
  output += field;
}

std::optional<std::string> consume_field(std::string_view& input) {
  const auto length = consume_integer<std::size_t>(input);
  if (!length || !consume_prefix(input, ":") || *length > input.size()) return std::nullopt;
  std::string field(input.substr(0, *length));
  input.remove_prefix(*length);
  return field;
}

}  // namespace

std::vector<Result<ConfigFile>> read_each_config_file(const std::string& main_file,
                                                      bool is_required) {
  const auto drop_ins = list_drop_ins(main_file);
  std::vector<std::string> names = drop_ins.value_or(std::vector<std::string>());
  // A dangling link is an error, because its target may be on a file system that is not mounted.
  std::error_code ignored;
  if (exists(std::filesystem::symlink_status(main_file, ignored)) ||
      (is_required && names.empty())) {
    names.insert(names.begin(), main_file);
  }
  std::ranges::stable_partition(
      names, [](const std::string& name) { return name.ends_with(kGeneratedSuffix); });
  std::vector<Result<ConfigFile>> files;
  if (!drop_ins) files.emplace_back(tl::unexpected(drop_ins.error()));
  for (const std::string& name : names) {
    if (auto text = read_text(name)) {
      files.emplace_back(ConfigFile{name, *std::move(text)});
    } else {
      files.emplace_back(os_error("cannot read", name, text.error()));
    }
  }
  return files;
}

Result<ConfigFiles> read_config_files(const std::string& main_file, bool is_required) {
  ConfigFiles files;
  for (auto& file : read_each_config_file(main_file, is_required)) {
    if (!file) return tl::unexpected(file.error());
    files.push_back(*std::move(file));
  }
  return files;
}

std::vector<std::string> misnamed_drop_ins(const std::string& main_file) {
  std::vector<std::string> names;
  std::error_code error;
  for (std::filesystem::directory_iterator entry(drop_in_directory(main_file), error), end;
       !error && entry != end; entry.increment(error)) {
    const std::string name = entry->path().filename();
    if (!name.starts_with('.') && !name.ends_with(".toml")) names.push_back(entry->path());
  }
  std::ranges::sort(names);
  return names;
}

bool has_file(const ConfigFiles& files, const std::string& name) {
  return std::ranges::count(files, name, &ConfigFile::name) != 0;
}

std::string file_names(const ConfigFiles& files) {
  std::string names;
  for (const ConfigFile& file : files) names += (names.empty() ? "" : ", ") + file.name;
  return files.empty() ? "no configuration file" : names;
}

std::string encode_config_files(const ConfigFiles& files) {
  std::string bytes;
  for (const ConfigFile& file : files) {
    append_field(bytes, file.name);
    append_field(bytes, file.text);
  }
  return bytes + ';';
}

std::optional<ConfigFiles> consume_config_files(std::string_view& bytes) {
  ConfigFiles files;
  while (!consume_prefix(bytes, ";")) {
    auto name = consume_field(bytes);
    auto text = consume_field(bytes);
    if (!name || !text) return std::nullopt;
    files.push_back({*std::move(name), *std::move(text)});
  }
  return files;
}

}  // namespace vxs::config
