// Writes a diagnosis as text for `vxs why`: the verdict, the evidence, and the next thing to check.
// Lines fit in 80 columns.
#pragma once

#include <cstddef>
#include <string_view>
#include <vector>

#include "tools/vxs/diagnosis/investigator.hh"
#include "tools/vxs/diagnosis/model/diagnosis.hh"
#include "tools/vxs/output/output.hh"

namespace vxs::tools {

[[nodiscard]] Colour colour_of(diagnosis::Verdict verdict) noexcept;

/// Escapes a paragraph and writes it wrapped at the line width. The first line is indented by
/// `indent` columns and the following lines by two more.
void write_wrapped(Output& out, Colour colour, std::string_view paragraph, std::size_t indent = 0);

/// Returns false if the output of write_explanation() does not depend on the medians.
[[nodiscard]] bool may_have_slow_span(const diagnosis::Diagnosis& diagnosis);

/// If `shows_all_steps` is set, lists the steps of every device, and not only those of the
/// findings. `host` is empty for a VM on this host.
void write_explanation(Output& out, const diagnosis::Diagnosis& diagnosis,
                       const SpanMedians& medians, const std::vector<Dependent>& dependents,
                       bool shows_all_steps, const std::string& host = "");

}  // namespace vxs::tools
