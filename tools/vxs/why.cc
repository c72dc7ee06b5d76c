// vxs why
#include <fmt/format.h>

#include <algorithm>
#include <optional>

#include "store/diagnosis/diagnosis.hh"
#include "tools/vxs/commands.hh"
#include "tools/vxs/exit_code.hh"
#include "tools/vxs/json.hh"
#include "tools/vxs/life_reader.hh"
#include "tools/vxs/life_text.hh"

namespace vxs::tools {
namespace {

using diagnosis::Device;
using diagnosis::Diagnosis;
using diagnosis::Life;
using diagnosis::Step;

constexpr std::int64_t kSecondInUs = 1'000'000;

/// "vif 0" for "vif 0", "vif/0", "vif" and "0".
bool is_meant(const Device& device, const std::string& wanted) {
  return wanted.empty() || wanted == device.name() || wanted == device.device_class ||
         wanted == device.id || wanted == device.device_class + '/' + device.id;
}

class Explanation {
 public:
  Explanation(Context& context, const Life& life, const Diagnosis& diagnosis,
              const UsualTimes& usual, const std::string& wanted)
      : out_(context.out), life_(life), diagnosis_(diagnosis), usual_(usual), wanted_(wanted) {}

  /// False if a device that was asked for is missing: not if it was removed, or is not needed.
  [[nodiscard]] bool is_connected() const {
    if (wanted_.empty()) return !diagnosis_.cause;
    return std::ranges::none_of(diagnosis_.devices, [&](const Device& device) {
      return is_meant(device, wanted_) && device.outcome == Device::Outcome::kFailed;
    });
  }

  void write_text() const {
    write_head();
    for (const Device& device : diagnosis_.devices) {
      if (is_meant(device, wanted_)) write_device(device);
    }
    if (diagnosis_.devices.empty() && !diagnosis_.cause) out_.write("it has no devices\n");
    if (diagnosis_.cause && !is_told()) write_cause("");
  }

  [[nodiscard]] Json json() const {
    Json json = life_json(life_);
    json["healthy"] = is_connected();
    json["cause"] = cause_json(diagnosis_);
    json["devices"] = Json::array();
    for (const Device& device : diagnosis_.devices) {
      if (is_meant(device, wanted_)) json["devices"].push_back(with_steps(device));
    }
    return json;
  }

 private:
  /// Whether the cause stands with one of the devices that were asked for.
  [[nodiscard]] bool is_told() const {
    return std::ranges::any_of(diagnosis_.devices, [&](const Device& device) {
      return is_cause(device) && is_meant(device, wanted_);
    });
  }

  [[nodiscard]] bool is_cause(const Device& device) const {
    return diagnosis_.cause && diagnosis_.cause->device == device.name();
  }

  [[nodiscard]] Json with_steps(const Device& device) const {
    Json json = device_json(device, diagnosis_);
    json["steps"] = Json::array();
    for (const Step& step : device.steps) {
      Json line{{"time", reader::format_utc_time(step.mark.time_us)},
                {"seq", step.mark.seq},
                {"duration_us", step.took_us},
                {"median_us", or_null(usual_.of(device.device_class, step.what))}};
      add_bytes(line, "description", step.what);
      add_bytes(line, "author", step.mark.by.name);
      json["steps"].push_back(std::move(line));
    }
    return json;
  }

  void write_head() const {
    const std::string name = name_of(life_);
    const std::string id = fmt::format("dom{}", life_.domid);
    out_.write(Colour::kBold, name.empty() ? id : display_value(name) + " = " + id);
    out_.write(", " + to_millisecond(begin_of(life_)));
    const auto end = end_of(life_);
    out_.write(end ? " to " + clock_time(*end) : " until now");
    if (life_.shut_down) out_.write(", shutdown: " + on_one_line(life_.shutdown_reason));
    out_.write("\n");
  }

  void write_device(const Device& device) const {
    const bool is_asked_for = !wanted_.empty() || is_cause(device);
    out_.write(Colour::kBold, device.name() + ": ");
    switch (device.outcome) {
      case Device::Outcome::kConnected:
        out_.write(Colour::kGreen, "connected");
        out_.write(" after " + duration(device.connected_us.value_or(0)));
        break;
      case Device::Outcome::kRemoved:
        out_.write("connected, and removed by " + on_one_line(device.steps.back().mark.by.name));
        break;
      case Device::Outcome::kNotNeeded:
        out_.write("not connected, and the guest starts without it");
        break;
      case Device::Outcome::kFailed:
        if (is_cause(device)) {
          out_.write(Colour::kRed,
                     device.connected_us ? "NOT CONNECTED ANY MORE" : "NEVER CONNECTED");
        } else {
          out_.write("did not get that far");
        }
    }
    out_.write("\n");
    if (is_asked_for) write_steps(device);
    if (is_cause(device)) write_cause("  ");
  }

  /// The states stand below each other.
  static std::string aligned(const std::string& what) {
    constexpr std::string_view kBack = "back ";
    return what.starts_with(kBack) ? "back  " + what.substr(kBack.size()) : what;
  }

  void write_steps(const Device& device) const {
    for (const Step& step : device.steps) {
      const auto usual = usual_.of(device.device_class, step.what);
      const bool is_slow =
          usual && step.took_us > 3 * *usual && step.took_us > *usual + kSecondInUs / 2;
      out_.write(fmt::format("  {} {:>10} {} {:<28}  {:<22}  #{}", clock_time(step.mark.time_us),
                             &step == &device.steps.front() ? "" : '+' + duration(step.took_us),
                             is_slow ? '!' : ' ', on_one_line(aligned(step.what)),
                             on_one_line(step.mark.by.name), step.mark.seq));
      if (is_slow) out_.write(Colour::kYellow, "  usually " + duration(*usual));
      out_.write("\n");
    }
  }

  void write_cause(std::string_view indent) const {
    const diagnosis::Finding& cause = *diagnosis_.cause;
    const std::string device = cause.device.empty() || is_told() ? "" : cause.device + ": ";
    out_.write(Colour::kRed, fmt::format("{}=> {}{}", indent, device, on_one_line(cause.text)));
    if (cause.patience_us) {
      out_.write(fmt::format(" (so far: {} of {})", duration(life_.until_us - cause.since_us),
                             duration(*cause.patience_us - cause.since_us)));
    }
    out_.write("\n");
  }

  Output& out_;
  const Life& life_;
  const Diagnosis& diagnosis_;
  const UsualTimes& usual_;
  const std::string& wanted_;
};

}  // namespace

int run(Context& context, const WhyOptions& options) {
  const auto repository = open_history(context);
  if (!repository) return report(context, repository.error());
  std::optional<UsualTimes> usual;
  const auto life = find_life(context.common, *repository, options.vm, &usual);
  if (!life) return report(context, life.error());
  const Diagnosis diagnosis = diagnosis::diagnose(*life);
  const std::string wanted = fmt::format("{}", fmt::join(options.device, " "));
  const bool is_there = std::ranges::any_of(
      diagnosis.devices, [&](const Device& device) { return is_meant(device, wanted); });
  if (!wanted.empty() && !is_there) {
    return report(context, reader::ReadError{reader::ReadError::Kind::kNotFound,
                                             options.vm + " has no device " + wanted +
                                                 ": vxs why " + options.vm + " lists them"});
  }
  const Explanation explanation(context, *life, diagnosis, *usual, wanted);
  if (context.json()) {
    context.out.write(json_line("diagnosis", explanation.json()));
  } else {
    explanation.write_text();
  }
  return explanation.is_connected() ? kExitOk : kExitFinding;
}

}  // namespace vxs::tools
