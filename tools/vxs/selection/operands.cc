#include "tools/vxs/selection/operands.hh"

#include <fmt/format.h>

#include <algorithm>
#include <string_view>

#include "store/base/numbers.hh"
#include "store/history/reader/revision_lookup.hh"

namespace vxs::tools {
namespace {

/// Sets `option` from an operand, unless an option or another operand has already set it.
Result<void> set_once(std::string& option, const std::string& value, std::string_view description,
                      const std::string& operand) {
  if (value.empty()) return {};
  if (!option.empty()) {
    return invalid(fmt::format("unexpected argument '{}': the {} is already '{}'", operand,
                               description, option));
  }
  option = value;
  return {};
}

/// Whether `text` is a VM name such as "a..b" or "a:b", and is not valid as a range or as VM:PATH.
bool is_punctuated_vm_name(const reader::Repository& repository, const std::string& text) {
  if (text.find_first_of("/@") != std::string::npos) return false;
  if (const auto range = reader::split_range(text)) {
    const auto is_valid = [&](const std::string& end) {
      return end.empty() || reader::parse_revision(repository, end);
    };
    return !(is_valid(range->from) && is_valid(range->to)) && find_vm(repository, text);
  }
  const std::size_t colon = text.rfind(':');
  return colon != std::string::npos && !reader::parse_simple_revision(text) &&
         !find_vm(repository, text.substr(0, colon)) && find_vm(repository, text);
}

/// Whether `text` names a VM. Errors: kInvalid if it is also a revision or names several VMs, and
/// kNotFound if it can only be a VM.
Result<bool> is_vm_operand(const reader::Repository& repository, const std::string& text) {
  // A "^", "~" or ":" after the "@" of VM@REV belongs to the revision.
  const std::size_t at = text.find('@', 1);
  if (text.find_first_of("/#") == 0 || text.find_first_of("^~:*") < at) return false;
  const auto vm = find_vm(repository, text);
  if (!vm) {
    const bool is_plain = text.find_first_of("/@") == std::string::npos && !text.empty();
    const bool is_vm_syntax =
        text.find_first_of("#(") != std::string::npos && text.find(':') == std::string::npos;
    const Error::Kind kind = vm.error().kind;
    if (is_vm_syntax || kind == Error::Kind::kIo || (is_plain && kind == Error::Kind::kInvalid))
      return tl::make_unexpected(vm.error());
    return false;
  }
  const auto revision = reader::parse_simple_revision(text);
  const bool is_time = revision && revision->kind == reader::Revision::Kind::kTime;
  if (!is_time && !find_revision(repository, text)) return true;
  return invalid(fmt::format("ambiguous argument '{}': both a VM and a revision", text),
                 fmt::format("use '--vm {0}' or '--until {0}'", text));
}

/// Distinguishes "vif0" and "memory/target" from other paths, including those of dom0 that concern
/// a VM.
bool is_relative_to_vm(std::string_view text) {
  return !text.empty() && text.find_first_of(":@") == std::string_view::npos &&
         !text.starts_with('/') && !text.starts_with("**") && !text.starts_with("backend") &&
         !text.starts_with("device-model");
}

Result<void> add_number_operand(const std::string& text, Operands& operands) {
  if (!operands.vms.empty()) {
    std::string& device = operands.vms.back().device;
    device += device.empty() ? text : ' ' + text;
  } else if (parse_integer<DomId>(text)) {
    operands.vms.push_back({text});
  } else {
    return invalid(fmt::format("invalid domid '{0}': for the changes up to #{0}, use ..{0}", text));
  }
  return {};
}

Result<void> add_operand(const reader::Repository& repository, const std::string& text,
                         Operands& operands) {
  // A longer number is an abbreviated commit ID.
  constexpr std::size_t kMaxNumberDigits = 9;
  if (text.size() <= kMaxNumberDigits && parse_integer<std::uint32_t>(text))
    return add_number_operand(text, operands);
  const auto add_vm = [&] {
    operands.vms.push_back({text});
    return Result<void>{};
  };
  if (is_punctuated_vm_name(repository, text)) return add_vm();
  if (const auto range = reader::split_range(text)) {
    VXS_TRY(set_once(operands.since, range->from, "start of the range", text));
    return set_once(operands.until, range->to, "end of the range", text);
  }
  const bool is_vm = VXS_TRY(is_vm_operand(repository, text));
  if (is_vm) return add_vm();
  const auto revision = reader::parse_revision(repository, text);
  if (revision) return set_once(operands.until, text, "end of the range", text);
  const bool is_revision_syntax =
      text.find_first_of("^~") < text.find('@', 1) && text.find_first_of("/:") == std::string::npos;
  if (revision.error().kind != Error::Kind::kInvalid || is_revision_syntax)
    return tl::make_unexpected(revision.error());
  if (!operands.vms.empty() && is_relative_to_vm(text))
    return set_once(operands.vms.back().device, text, "device", text);
  operands.paths.push_back(text.starts_with("**") ? '/' + text : text);
  return {};
}

}  // namespace

Result<Operands> classify_operands(const reader::Repository& repository,
                                   const SelectionOptions& options) {
  Operands operands{.since = options.since, .until = options.until};
  for (const std::string& name : options.vm) operands.vms.push_back({name});
  for (const std::string& text : options.operands) VXS_TRY(add_operand(repository, text, operands));
  return operands;
}

}  // namespace vxs::tools
