// `vxs why`: explains why a VM or one of its devices failed to start.
#include "tools/vxs/commands/why.hh"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "store/history/format/device_name.hh"
#include "tools/vxs/commands/commands.hh"
#include "tools/vxs/context/exit_code.hh"
#include "tools/vxs/diagnosis/instance_format.hh"
#include "tools/vxs/diagnosis/instance_reader.hh"
#include "tools/vxs/diagnosis/rules/diagnosis.hh"
#include "tools/vxs/output/display.hh"
#include "tools/vxs/output/json.hh"

namespace vxs::tools {
namespace {

using diagnosis::Device;
using diagnosis::Diagnosis;
using diagnosis::InstanceHistory;
using diagnosis::Step;

constexpr std::int64_t kMicrosPerSecond = 1'000'000;

constexpr std::size_t kLineWidth = 80;
/// Width of a step's indentation, time and delta: "  15:51:30.061   +83 ms  ".
constexpr std::size_t kStepIndent = 25;
constexpr std::size_t kSideWidth = 8;    // "frontend"
constexpr std::size_t kStateWidth = 13;  // "Reconfiguring"

/// Returns the devices that match `input` best, or all devices if `input` is empty.
std::vector<const Device*> select_devices(const Diagnosis& diagnosis, DomId domid,
                                          std::string_view input) {
  std::vector<const Device*> selected;
  auto best = store::DeviceMatch::kSameDiskNumber;
  for (const Device& device : diagnosis.devices) {
    const auto match = input.empty()
                           ? store::DeviceMatch::kExact
                           : store::match_device(input, domid, device.device_class, device.id);
    if (match < best) continue;
    if (match > best) selected.clear();
    best = match;
    selected.push_back(&device);
  }
  return selected;
}

std::string unknown_device_error(const InstanceHistory& instance, const Diagnosis& diagnosis,
                                 std::string_view input) {
  std::vector<std::string> names;
  names.reserve(diagnosis.devices.size());
  for (const Device& device : diagnosis.devices) names.push_back(escape_line_breaks(device.name()));
  return fmt::format("cannot find device '{}': {} has {}", input, instance_label(instance),
                     names.empty() ? "no devices" : fmt::format("{}", fmt::join(names, ", ")));
}

/// Returns the length of the first line when `text` is wrapped at `width`. Breaks after a clause
/// if that fills half of the line, otherwise at a space, and never inside a word.
std::size_t first_line_length(std::string_view text, std::size_t width) {
  if (text.size() <= width) return text.size();
  const std::string_view head = text.substr(0, width + 1);
  std::size_t clause = 0;
  for (const std::string_view separator : {": ", ". ", "; "}) {
    const std::size_t pos = head.rfind(separator);
    if (pos != std::string_view::npos) clause = std::max(clause, pos + 1);
  }
  if (clause > width / 2) return clause;
  const std::size_t space = head.rfind(' ');
  return space != std::string_view::npos ? space : std::min(text.find(' '), text.size());
}

/// Pads or truncates printable `text` to `width` columns.
std::string fit_to_width(const std::string& text, std::size_t width) {
  if (text.size() <= width) return fmt::format("{:<{}}", text, width);
  // The only multi-byte characters are the arrow and the ellipsis; do not split them.
  std::size_t length = width - 1;
  while (length > 0 && (static_cast<unsigned char>(text[length]) & 0xc0) == 0x80) --length;
  return fmt::format("{:<{}}", text.substr(0, length) + "…", width);
}

class Explanation {
 public:
  /// `devices` are the ones to report; `has_device_filter` is true if the user named them.
  Explanation(Context& context, const InstanceHistory& instance, const Diagnosis& diagnosis,
              const BaselineLatency& baseline, std::vector<const Device*> devices,
              bool has_device_filter)
      : out_(context.out),
        instance_(instance),
        diagnosis_(diagnosis),
        baseline_(baseline),
        devices_(std::move(devices)),
        has_device_filter_(has_device_filter) {}

  /// False if a selected device failed. Removed and optional devices are not failures.
  [[nodiscard]] bool is_connected() const {
    if (!has_device_filter_) return !diagnosis_.cause;
    return std::ranges::none_of(
        devices_, [](const Device* device) { return device->outcome == Device::Outcome::kFailed; });
  }

  void write_text() const {
    write_verdict();
    write_times();
    if (!devices_.empty()) out_.write("\n");
    for (const Device* device : devices_) write_device(*device);
  }

  [[nodiscard]] Json json() const {
    Json json = instance_json(instance_);
    json["healthy"] = is_connected();
    json["cause"] = cause_json(diagnosis_);
    json["devices"] = Json::array();
    for (const Device* device : devices_)
      json["devices"].push_back(device_json_with_steps(*device));
    return json;
  }

 private:
  [[nodiscard]] bool is_cause(const Device& device) const {
    return device.outcome == Device::Outcome::kFailed && diagnosis_.cause &&
           diagnosis_.cause->device == device.name();
  }

  [[nodiscard]] Json device_json_with_steps(const Device& device) const {
    Json json = device_json(device, diagnosis_);
    json["steps"] = Json::array();
    for (const Step& step : device.steps) {
      Json line{{"time", reader::format_utc_time(step.stamp.time_us)},
                {"seq", step.stamp.seq},
                {"duration_us", step.duration_us},
                {"median_us", or_null(baseline_.median_us(device.device_class, step.description))}};
      add_bytes(line, "description", step.description);
      add_bytes(line, "author", step.stamp.actor.name);
      json["steps"].push_back(std::move(line));
    }
    return json;
  }

  /// Writes a paragraph wrapped at the line width. The first line is indented by `indent` columns
  /// and the following lines by two more.
  void write_wrapped(Colour colour, std::string_view paragraph, std::size_t indent = 0) const {
    const std::size_t width = std::min(out_.width() == 0 ? kLineWidth : out_.width(), kLineWidth);
    const std::string escaped = printable(escape_line_breaks(paragraph));
    std::size_t margin = indent;
    for (std::string_view rest = escaped; !rest.empty(); margin = indent + 2) {
      const std::size_t length = out_.is_filtered() || width <= margin
                                     ? rest.size()
                                     : first_line_length(rest, width - margin);
      out_.write(std::string(margin, ' '));
      out_.write(colour, rest.substr(0, length));
      out_.write("\n");
      rest.remove_prefix(std::min(length + 1, rest.size()));
    }
  }

  [[nodiscard]] std::string failure_text(const diagnosis::Finding& cause) const {
    const std::string vm = instance_label(instance_);
    const auto device = std::ranges::find_if(
        diagnosis_.devices, [&](const Device& candidate) { return is_cause(candidate); });
    if (device == diagnosis_.devices.end()) {
      return fmt::format("{} failed to start: {}", vm, cause.text);
    }
    if (cause.deadline_us) {
      return fmt::format("{}: {} has not connected yet: {} (waiting for {}, timeout {})", vm,
                         cause.device, cause.text,
                         format_elapsed(instance_.until_us - cause.since_us),
                         format_elapsed(*cause.deadline_us - cause.since_us));
    }
    return fmt::format("{}: {} {}: {}", vm, cause.device,
                       device->connect_duration_us ? "failed after connecting" : "did not connect",
                       cause.text);
  }

  void write_verdict() const {
    const std::string vm = instance_label(instance_);
    if (diagnosis_.cause) {
      write_wrapped(Colour::kRed, failure_text(*diagnosis_.cause));
    } else if (instance_.shut_down_at && instance_.shutdown_kind == diagnosis::Shutdown::kCrash) {
      write_wrapped(Colour::kRed,
                    vm + " crashed at " + format_timestamp_ms(instance_.shut_down_at->time_us));
    } else if (instance_.awaits_migration) {
      write_wrapped(Colour::kBold, vm + " is waiting for an incoming migration to complete");
    } else if (diagnosis_.devices.empty()) {
      write_wrapped(Colour::kBold, vm + " has no devices");
    } else {
      const bool all_connected = std::ranges::all_of(diagnosis_.devices, [](const Device& device) {
        return device.outcome == Device::Outcome::kConnected;
      });
      write_wrapped(Colour::kGreen, vm + (all_connected ? ": all devices connected"
                                                        : ": all required devices connected"));
    }
  }

  void write_times() const {
    std::string text = "Started " + format_timestamp_ms(instance_start_us(instance_));
    if (instance_.migrated_in_at)
      text += ", migrated in " + format_time_of_day(instance_.migrated_in_at->time_us);
    if (instance_.migrated_out_at) {
      text += ", migrated out " + format_time_of_day(instance_.migrated_out_at->time_us);
    } else {
      if (const auto end = instance_end_us(instance_))
        text += ", destroyed " + format_time_of_day(*end);
      if (instance_.shut_down_at) text += "; shutdown reason: " + instance_.shutdown_reason;
    }
    write_wrapped(Colour::kNone, text);
  }

  void write_device(const Device& device) const {
    Colour colour = Colour::kNone;
    std::string status;
    switch (device.outcome) {
      case Device::Outcome::kConnected:
        colour = Colour::kGreen;
        status = "connected after " + format_elapsed(device.connect_duration_us.value_or(0));
        break;
      case Device::Outcome::kRemoved:
        status = "connected, then removed by " + device.steps.back().stamp.actor.name;
        break;
      case Device::Outcome::kNotNeeded:
        status = "not connected (optional: the guest can start without it)";
        break;
      case Device::Outcome::kFailed:
        if (is_cause(device)) {
          colour = Colour::kRed;
          status = diagnosis_.cause->deadline_us ? "waiting" : "FAILED";
        } else {
          status = "not reached";
        }
    }
    write_wrapped(colour, device.name() + ": " + status);
    if (has_device_filter_ || is_cause(device)) write_steps(device);
  }

  void write_steps(const Device& device) const {
    if (device.steps.empty()) return;
    // The actor column gets the width that remains after the longest sequence number.
    const std::size_t seq_width = fmt::formatted_size("  #{}", device.steps.back().stamp.seq);
    const std::size_t max_actor_width =
        kLineWidth - kStepIndent - (kSideWidth + 2) - (kStateWidth + 1) - seq_width;
    const auto actor = [](const Step& step) {
      return printable(escape_line_breaks(step.stamp.actor.name));
    };
    std::size_t actor_width = 0;
    for (const Step& step : device.steps) actor_width = std::max(actor_width, actor(step).size());
    if (!out_.is_filtered()) actor_width = std::min(actor_width, max_actor_width);

    for (const Step& step : device.steps) {
      // A step is "<side> <state>", or the single word "removed".
      const std::size_t space = step.description.find(' ');
      const bool has_side = space != std::string::npos;
      const std::string side = has_side ? step.description.substr(0, space) : "device";
      const std::string state = has_side ? step.description.substr(space + 1) : step.description;
      const std::string cell = printable(escape_line_breaks(state));
      // Error messages and invalid states do not fit the column and get their own line.
      const bool is_long = cell.size() > kStateWidth;
      out_.write(fmt::format(
          "  {} {:>8}  {:<{}}  {:<{}} {}  #{}\n", format_time_of_day(step.stamp.time_us),
          &step == &device.steps.front() ? "" : '+' + format_elapsed(step.duration_us), side,
          kSideWidth, is_long ? "(see below)" : cell, kStateWidth,
          fit_to_width(actor(step), actor_width), step.stamp.seq));
      if (is_long) write_wrapped(Colour::kRed, state, kStepIndent);
      const auto median = baseline_.median_us(device.device_class, step.description);
      if (median && step.duration_us > 3 * *median &&
          step.duration_us > *median + kMicrosPerSecond / 2) {
        write_wrapped(Colour::kYellow,
                      "slow: the median on this host is " + format_elapsed(*median), kStepIndent);
      }
    }
  }

  Output& out_;
  const InstanceHistory& instance_;
  const Diagnosis& diagnosis_;
  const BaselineLatency& baseline_;
  std::vector<const Device*> devices_;
  bool has_device_filter_;
};

}  // namespace

int run(Context& context, const WhyOptions& options) {
  const auto repository = open_history(context);
  if (!repository) return report(context, repository.error());
  std::optional<BaselineLatency> baseline;
  const auto instance = load_instance(context.common, *repository, options.vm, &baseline);
  if (!instance) return report(context, instance.error());
  const Diagnosis diagnosis = diagnosis::diagnose(*instance);
  const std::string device_name = fmt::format("{}", fmt::join(options.device, " "));
  std::vector<const Device*> devices = select_devices(diagnosis, instance->domid, device_name);
  if (!device_name.empty() && devices.empty()) {
    return report(context, not_found(unknown_device_error(*instance, diagnosis, device_name)));
  }
  const Explanation explanation(context, *instance, diagnosis, *baseline, std::move(devices),
                                !device_name.empty());
  if (context.json()) {
    context.out.write(json_line("diagnosis", explanation.json()));
  } else {
    explanation.write_text();
  }
  return explanation.is_connected() ? kExitOk : kExitFailure;
}

Command why_command() {
  Command command(
      "why",
      "Explain why a VM or one of its devices failed to start\n\n"
      "Reports the earliest failure and the steps that led to it. Exits with status 0 if all "
      "required devices connected, and 1 otherwise.");
  WhyOptions& options = command.runs<WhyOptions>(run);
  command.add("VM", &options.vm, "VM to diagnose; VM@REV selects an earlier instance").required();
  command
      .add("DEVICE", &options.device,
           "Show every step for one device (vif0, vif8.0, xvda) or device type (vbd)")
      .at_most(2);
  command.use_pager();
  command.examples = {"vxs why web1", "vxs why web1 vif0", "vxs why web1@07:24"};
  return command;
}

}  // namespace vxs::tools
