#include "replication/vms/vm_entry.hh"

#include <fmt/format.h>

#include <nlohmann/json.hpp>

#include "store/xen/uuid.hh"

namespace vxs::replication {
namespace {

using nlohmann::json;

constexpr std::size_t kMaxLastBootBytes = 512 * 1024;

json vm_to_object(const VmEntry& vm) {
  json object{{"domid", vm.domid}, {"since", vm.since}};
  if (!vm.name.empty()) object["name"] = vm.name;
  if (!vm.first_since.empty()) object["first-since"] = vm.first_since;
  if (!vm.disks.empty()) object["disks"] = vm.disks;
  if (!vm.pool_disks.empty()) object["pool-disks"] = vm.pool_disks;
  if (!vm.has_unique_name) object["unique-name"] = false;
  if (vm.may_share_disks) object["shared-disks"] = true;
  return object;
}

std::string serialise(const json& value) {
  return value.dump(-1, ' ', false, json::error_handler_t::replace);
}

std::optional<VmEntry> vm_from_object(std::string_view uuid, const json& object) {
  if (!object.is_object() || !xen::is_uuid(uuid)) return std::nullopt;
  VmEntry vm{.uuid = std::string(uuid), .domid = 0, .since = {}, .name = {}};
  for (const auto& [key, value] : object.items()) {
    if (key == "domid" && value.is_number_unsigned()) {
      vm.domid = value.get<std::uint32_t>();
    } else if (key == "since" && value.is_string()) {
      vm.since = value.get<std::string>();
    } else if (key == "first-since" && value.is_string()) {
      vm.first_since = value.get<std::string>();
    } else if (key == "unique-name" && value.is_boolean()) {
      vm.has_unique_name = value.get<bool>();
    } else if (key == "shared-disks" && value.is_boolean()) {
      vm.may_share_disks = value.get<bool>();
    } else if (key == "disks" && value.is_array()) {
      for (const json& disk : value) {
        if (disk.is_string()) vm.disks.push_back(disk.get<std::string>());
      }
    } else if (key == "pool-disks" && value.is_array()) {
      for (const json& disk : value) {
        if (disk.is_string()) vm.pool_disks.insert(disk.get<std::string>());
      }
    } else if (key == "name" && value.is_string()) {
      vm.name = value.get<std::string>();
    }
  }
  return vm;
}

json parse(std::string_view text) { return json::parse(text, nullptr, false); }

}  // namespace

std::string vm_prefix(std::string_view store) { return fmt::format("{}{}/", kVmKeyPrefix, store); }

std::string vm_to_json(const VmEntry& vm) { return serialise(vm_to_object(vm)); }

std::optional<VmEntry> parse_vm(std::string_view uuid, std::string_view text) {
  return vm_from_object(uuid, parse(text));
}

std::string xenstore_status_to_json(const XenstoreStatus& status) {
  return serialise({{"version", status.version}, {"unreachable-since", status.unreachable_since}});
}

std::optional<XenstoreStatus> parse_xenstore_status(std::string_view text) {
  const json object = parse(text);
  if (!object.is_object()) return std::nullopt;
  const auto get_string = [&](const char* key) {
    const auto found = object.find(key);
    return found != object.end() && found->is_string() ? found->get<std::string>() : std::string();
  };
  return XenstoreStatus{.version = get_string("version"),
                        .unreachable_since = get_string("unreachable-since")};
}

std::string last_boot_to_json(const LastBoot& last_boot) {
  std::string vms;
  for (const VmEntry& vm : last_boot.vms) {
    const std::string entry =
        fmt::format("{}\"{}\":{}", vms.empty() ? "" : ",", vm.uuid, vm_to_json(vm));
    if (vms.size() + entry.size() > kMaxLastBootBytes) break;
    vms += entry;
  }
  return fmt::format("{{\"boot\":{},\"vms\":{{{}}}}}", serialise(last_boot.boot_id), vms);
}

std::optional<LastBoot> parse_last_boot(std::string_view text) {
  const json object = parse(text);
  if (!object.is_object()) return std::nullopt;
  const auto boot = object.find("boot"), vms = object.find("vms");
  if (boot == object.end() || !boot->is_string() || vms == object.end() || !vms->is_object()) {
    return std::nullopt;
  }
  LastBoot last_boot{.boot_id = boot->get<std::string>(), .vms = {}};
  for (const auto& [uuid, value] : vms->items()) {
    if (auto vm = vm_from_object(uuid, value)) last_boot.vms.push_back(*std::move(vm));
  }
  return last_boot;
}

}  // namespace vxs::replication
