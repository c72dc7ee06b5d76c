#include "tools/vxs/diagnosis/explanation.hh"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <string>

#include "store/base/time_text.hh"
#include "store/history/reader/vm.hh"
#include "tools/vxs/context/suggested_command.hh"
#include "tools/vxs/diagnosis/instance_format.hh"
#include "tools/vxs/diagnosis/originators.hh"
#include "tools/vxs/output/display.hh"

namespace vxs::tools {
namespace {

using diagnosis::Finding;
using diagnosis::Outcome;
using diagnosis::Step;
using diagnosis::Verdict;

constexpr std::size_t kLineWidth = 80;
/// Width of a step's indentation, time and delta: "  15:51:30.061   +83 ms  ".
constexpr std::size_t kStepIndent = 25;
constexpr std::size_t kSubjectWidth = 8;  // "frontend"
constexpr std::size_t kStateWidth = 13;   // "Reconfiguring"
/// A slow span exceeds the median by more than this.
constexpr std::int64_t kMinSlowExcessUs = 2 * kSecondUs;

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
  if (clause > width * 2 / 3) return clause;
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

std::string author_cell(const Step& step) {
  return step.stamp.is_inferred ? "" : printable(escape_line_breaks(step.stamp.actor.name));
}

class Explanation {
 public:
  Explanation(Output& out, const diagnosis::Diagnosis& diagnosis, const std::string& host)
      : out_(out),
        diagnosis_(diagnosis),
        vm_(diagnosis.vm),
        place_(host.empty() ? "" : " on " + host) {}

  void write_findings() const {
    write_wrapped(out_, colour_of(diagnosis_.verdict()),
                  instance_label(vm_) + place_ + ' ' + diagnosis_.summary());
    for (const Finding& finding : diagnosis_.findings) {
      const bool is_first = &finding == diagnosis_.findings.data();
      if (!is_first && finding.cause == diagnosis::Cause::kWaiting) continue;
      if (!is_first) {
        out_.write("\n");
        write_wrapped(out_, colour_of(finding.verdict),
                      finding.cause == diagnosis::Cause::kHistoryIncomplete
                          ? "Also, " + finding.message
                          : fmt::format("It also {}: {}", finding.headline, finding.message));
      }
      if (!finding.evidence.empty()) out_.write("\n");
      write_steps(finding.evidence);
    }
  }

  void write_overview(bool shows_all_steps) const {
    out_.write("\n");
    if (const std::string times = describe_times(); !times.empty())
      write_wrapped(out_, Colour::kNone, times);
    for (const Originator& originator : find_originators(vm_)) {
      if (originator.summary.empty()) continue;
      write_wrapped(out_, Colour::kNone,
                    fmt::format("{} by {}", originator.action, originator.describe()));
    }
    for (const diagnosis::Device& device : diagnosis_.devices) {
      const DomId backend = device.record.backend_domid;
      const Colour colour = device.outcome == Outcome::kConnected ? Colour::kGreen : Colour::kNone;
      write_wrapped(out_, device.outcome == Outcome::kFailed ? Colour::kRed : colour,
                    fmt::format("{}: {}{}", device.record.name(), describe(device),
                                backend == 0 ? "" : "; backend in " + vm_.label_of(backend)));
      const bool is_shown =
          std::ranges::count(diagnosis_.findings, device.record.name(), &Finding::device) != 0;
      if (shows_all_steps && !is_shown)
        write_steps({device.record.steps.begin(), device.record.steps.end()});
    }
    for (const std::string& note : diagnosis_.notes)
      write_wrapped(out_, Colour::kYellow, "Note: " + note);
    if (!vm_.scope.empty()) write_wrapped(out_, Colour::kNone, "Scope: " + vm_.scope);
  }

  void write_slow_spans(const SpanMedians& medians) const {
    for (const diagnosis::Operation& operation : diagnosis_.operations) {
      for (const diagnosis::Span& span : operation.spans) {
        const auto median = medians.median_us(operation, span);
        const bool is_slow = median && span.duration_us > 3 * *median &&
                             span.duration_us > *median + kMinSlowExcessUs;
        if (!is_slow || span.state != diagnosis::Span::State::kDone) continue;
        std::string component(name_of(span.component));
        std::ranges::replace(component, '_', ' ');
        write_wrapped(
            out_, Colour::kYellow,
            fmt::format("Slow: the {}{} took {} to {}; the median on this host is {}", component,
                        span.device.empty() ? "" : " of " + span.device,
                        format_elapsed(span.duration_us), span.action, format_elapsed(*median)));
      }
    }
  }

  void write_dependents(const std::vector<Dependent>& dependents) const {
    if (dependents.empty()) return;
    out_.write(vm_.ended_at ? "\nIt served these VMs:\n" : "\nIt serves these VMs:\n");
    for (const Dependent& dependent : dependents) {
      write_wrapped(out_, Colour::kNone,
                    fmt::format("{}: {}", store::reader::vm_label(dependent.name, dependent.domid),
                                fmt::join(dependent.devices, ", ")),
                    2);
    }
  }

  void write_next_step() const {
    if (diagnosis_.findings.empty() || diagnosis_.findings.front().hint.empty()) return;
    out_.write("\n");
    write_wrapped(out_, Colour::kBold,
                  fmt::format("Next{}: {}.", place_, diagnosis_.findings.front().hint));
  }

 private:
  [[nodiscard]] std::string describe_times() const {
    if (!vm_.has_times) return "";
    std::string text = vm_.created_at.is_inferred ? "Started before " : "Started ";
    text += format_timestamp_ms(vm_.created_at.time_us);
    const auto add = [&](std::string_view event, const std::optional<diagnosis::Stamp>& stamp) {
      if (!stamp || stamp->is_inferred) return;
      const bool is_same_day =
          format_timestamp_ms(stamp->time_us)
              .starts_with(format_timestamp_ms(vm_.created_at.time_us).substr(0, 10));
      text += fmt::format(
          ", {} {}", event,
          is_same_day ? format_time_of_day(stamp->time_us) : format_timestamp_ms(stamp->time_us));
    };
    add("migrated in", vm_.migrated_in_at);
    add("migrated out", vm_.migrated_out_at);
    if (vm_.migrated_out_at) return text;
    add(vm_.ended_by_host_reboot ? "host rebooted" : "destroyed", vm_.ended_at);
    return vm_.shut_down_at && vm_.shutdown_reason != store::ShutdownReason::kNotReported
               ? text + "; shutdown reason: " + vm_.shutdown_word
               : text;
  }

  [[nodiscard]] std::string describe(const diagnosis::Device& device) const {
    switch (device.outcome) {
      case Outcome::kConnected:
        return device.connect_duration_us
                   ? "connected after " + format_elapsed(*device.connect_duration_us)
                   : "connected";
      case Outcome::kWaiting: {
        std::string component(device.wait ? name_of(device.wait->component) : "toolstack");
        std::ranges::replace(component, '_', ' ');
        return "waiting for the " + component;
      }
      case Outcome::kFailed:
        return "FAILED";
      case Outcome::kNotReached:
        return "setup interrupted";
      case Outcome::kRemoved:
        return device.record.connected_at ? "connected, then detached" : "detached";
      case Outcome::kNotNeeded:
        return vm_.is_hvm ? "not used by a PV driver (an HVM guest can run without one)"
                          : "not connected (the guest can run without it)";
      case Outcome::kUnknown:
        break;
    }
    return "unknown";
  }

  void write_steps(const std::vector<Step>& steps) const {
    if (steps.empty()) return;
    // The author column gets the width that remains after the longest sequence number.
    const std::size_t seq_width = fmt::format("  #{}", steps.back().stamp.seq).size();
    const std::size_t max_author_width =
        kLineWidth - kStepIndent - (kSubjectWidth + 2) - (kStateWidth + 1) - seq_width;
    std::size_t author_width = 0;
    for (const Step& step : steps) author_width = std::max(author_width, author_cell(step).size());
    author_width = std::min(author_width, max_author_width);
    const Step* previous = nullptr;
    for (const Step& step : steps) {
      write_step(step, previous, author_width);
      previous = &step;
    }
  }

  void write_step(const Step& step, const Step* previous, std::size_t author_width) const {
    const Colour colour = step.is_error ? Colour::kRed : Colour::kNone;
    if (!vm_.has_times) {
      write_wrapped(out_, colour,
                    fmt::format("{:<{}}  {}{}", step.subject, kSubjectWidth,
                                step.is_error ? "error: " : "", step.text),
                    2);
      return;
    }
    const std::string cell = printable(escape_line_breaks(step.text));
    // Error messages and invalid states do not fit the column and get their own line.
    const bool is_long = cell.size() > kStateWidth;
    const bool has_delta = previous != nullptr && !previous->stamp.is_inferred &&
                           !step.stamp.is_inferred && previous->stamp.seq != step.stamp.seq;
    out_.write(
        fmt::format("  {:<12} {:>8}  ",
                    step.stamp.is_inferred ? "(earlier)" : format_time_of_day(step.stamp.time_us),
                    has_delta ? '+' + format_elapsed(std::max<std::int64_t>(
                                          step.stamp.time_us - previous->stamp.time_us, 0))
                              : ""));
    const std::string_view placeholder = step.is_error ? "error" : "(see below)";
    out_.write(colour, fmt::format("{:<{}}  {:<{}}", step.subject, kSubjectWidth,
                                   is_long ? placeholder : cell, kStateWidth));
    out_.write(
        fmt::format(" {}  #{}\n", fit_to_width(author_cell(step), author_width), step.stamp.seq));
    if (is_long) write_wrapped(out_, colour, step.text, kStepIndent);
  }

  Output& out_;
  const diagnosis::Diagnosis& diagnosis_;
  const diagnosis::Lifecycle& vm_;
  std::string place_;
};

}  // namespace

Colour colour_of(Verdict verdict) noexcept {
  if (verdict == Verdict::kHealthy) return Colour::kGreen;
  return verdict == Verdict::kFailed ? Colour::kRed : Colour::kYellow;
}

void write_wrapped(Output& out, Colour colour, std::string_view paragraph, std::size_t indent) {
  const std::size_t width = std::min(out.width() == 0 ? kLineWidth : out.width(), kLineWidth);
  const std::string escaped = printable(escape_line_breaks(paragraph));
  const std::string masked = mask_command_spaces(escaped);
  std::size_t margin = indent;
  for (std::string_view rest = escaped; !rest.empty(); margin = indent + 2) {
    const std::size_t length =
        width <= margin
            ? rest.size()
            : first_line_length(std::string_view(masked).substr(masked.size() - rest.size()),
                                width - margin);
    out.write(std::string(margin, ' '));
    out.write(colour, rest.substr(0, length));
    out.write("\n");
    rest.remove_prefix(std::min(length + 1, rest.size()));
  }
}

bool may_have_slow_span(const diagnosis::Diagnosis& diagnosis) {
  return std::ranges::any_of(diagnosis.operations, [](const diagnosis::Operation& operation) {
    return std::ranges::any_of(operation.spans, [](const diagnosis::Span& span) {
      return span.duration_us > kMinSlowExcessUs;
    });
  });
}

void write_explanation(Output& out, const diagnosis::Diagnosis& diagnosis,
                       const SpanMedians& medians, const std::vector<Dependent>& dependents,
                       bool shows_all_steps, const std::string& host) {
  const Explanation explanation(out, diagnosis, host);
  explanation.write_findings();
  explanation.write_overview(shows_all_steps);
  explanation.write_slow_spans(medians);
  explanation.write_dependents(dependents);
  explanation.write_next_step();
}

}  // namespace vxs::tools
