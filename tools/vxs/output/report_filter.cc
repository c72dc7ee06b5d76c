#include "tools/vxs/output/report_filter.hh"

#include "protocol/credentials.hh"
#include "tools/vxs/output/json.hh"

namespace vxs::tools {
namespace {

void mask_strings(Json& json) {
  if (json.is_string()) {
    json = protocol::mask_displayed_credentials(json.get_ref<const std::string&>());
  }
  if (!json.is_structured()) return;
  for (const auto& item : json.items()) {
    Json& value = item.value();
    if (value.is_string() && item.key().ends_with(kBase64Suffix)) {
      const std::string bytes = decode_base64(value.get_ref<const std::string&>());
      value = encode_base64(protocol::mask_displayed_credentials(bytes));
    } else {
      mask_strings(value);
    }
  }
}

}  // namespace

std::string filter_report_line(std::string_view line, bool is_json) {
  Json json = is_json ? Json::parse(line, nullptr, false) : Json();
  if (!json.is_structured()) return protocol::mask_displayed_credentials(line);
  mask_strings(json);
  return serialise(json);
}

}  // namespace vxs::tools
