#include "store/history/format/domain_file.hh"

#include <algorithm>
#include <variant>

#include "store/base/time_text.hh"
#include "store/history/format/git_path.hh"
#include "store/history/format/op.hh"
#include "store/xen/uuid.hh"

namespace vxs::store {
namespace {

constexpr std::string_view kUnknownField = "unknown";

void append_line(std::string& out, std::string_view key, std::string_view value) {
  out += key;
  out += ' ';
  out += value;
  out += '\n';
}

std::string format_timestamp(std::int64_t time_us) {
  std::string text;
  append_utc_time(text, time_us);
  return text;
}

/// Returns the "incarnation" and "uuid" lines that start a domain's file.
std::string identity_lines(Incarnation incarnation, const std::array<std::uint8_t, 16>& handle) {
  std::string text;
  append_line(text, "incarnation", std::to_string(incarnation));
  const bool has_handle = std::ranges::any_of(handle, [](std::uint8_t byte) { return byte != 0; });
  if (has_handle) append_line(text, "uuid", xen::format_uuid(handle));
  return text;
}

/// Returns `text` with its leading "incarnation" and "uuid" lines replaced.
std::string with_identity(std::string_view text, Incarnation incarnation,
                          const std::array<std::uint8_t, 16>& handle) {
  while (text.starts_with("incarnation ") || text.starts_with("uuid ")) {
    text.remove_prefix(std::min(text.find('\n'), text.size() - 1) + 1);
  }
  return identity_lines(incarnation, handle) + std::string(text);
}

std::string without_shutdown(std::string_view text) {
  return std::string(text.substr(0, std::min(text.find("shutdown "), text.size())));
}

class UpdateVisitor {
 public:
  UpdateVisitor(std::string_view text, std::int64_t time_us) : text_(text), time_us_(time_us) {}

  std::optional<DomainFileUpdate> operator()(const DomainIntroduced& change) const {
    const bool same_incarnation =
        domain_file_value(text_, "incarnation") == std::to_string(change.incarnation);
    // The same domain was introduced again, so only its ring has changed.
    if (same_incarnation && domain_file_value(text_, "shutdown").empty()) return std::nullopt;
    std::string text = identity_lines(change.incarnation, change.handle);
    append_line(text, "introduced", format_timestamp(time_us_));
    return DomainFileUpdate{change.domid, std::move(text), format_domain_event(Op::kIntroduced)};
  }
  std::optional<DomainFileUpdate> operator()(const DomainShutdown& change) const {
    std::string text = without_shutdown(text_);
    if (!change.seen) {
      if (text == text_) return std::nullopt;
      return DomainFileUpdate{change.domid, std::move(text), format_domain_event(Op::kResumed)};
    }
    const std::string reason = shutdown_reason_name(change.reason);
    append_line(text, "shutdown", format_timestamp(time_us_) + ' ' + reason);
    return DomainFileUpdate{change.domid, std::move(text),
                            format_domain_event(Op::kShutdown, reason)};
  }
  std::optional<DomainFileUpdate> operator()(const DomainRemoved& change) const {
    return release(change.domid);
  }
  /// A new incarnation implies that the previous one was released, even if the journal has no
  /// record of that.
  std::optional<DomainFileUpdate> operator()(const DomainDiscovered& change) const {
    const std::string_view old_incarnation = domain_file_value(text_, "incarnation");
    if (old_incarnation != std::to_string(change.incarnation)) return release(change.domid);
    std::string text = with_identity(text_, change.incarnation, change.handle);
    if (text == text_) return std::nullopt;
    return DomainFileUpdate{change.domid, std::move(text), format_domain_event(Op::kUuidChanged)};
  }
  template <typename Other>
  std::optional<DomainFileUpdate> operator()(const Other&) const {
    return std::nullopt;
  }

 private:
  [[nodiscard]] std::optional<DomainFileUpdate> release(DomId domid) const {
    if (text_.empty()) return std::nullopt;
    return DomainFileUpdate{domid, {}, format_domain_event(Op::kReleased)};
  }

  std::string_view text_;
  std::int64_t time_us_;
};

}  // namespace

std::string domain_file_path(DomId domid) {
  const std::string name = std::to_string(domid);
  return std::string(kDomainFilesPath) + '/' + bucket_name(name) + '/' + name;
}

std::optional<DomId> affected_domain(const StateChange& change) noexcept {
  if (const auto* discovered = std::get_if<DomainDiscovered>(&change)) return discovered->domid;
  if (const auto* introduced = std::get_if<DomainIntroduced>(&change)) return introduced->domid;
  if (const auto* shutdown = std::get_if<DomainShutdown>(&change)) return shutdown->domid;
  if (const auto* destroyed = std::get_if<DomainRemoved>(&change)) return destroyed->domid;
  return std::nullopt;
}

std::optional<DomainFileUpdate> update_domain_file(std::string_view text, const StateChange& change,
                                                   std::int64_t time_us) {
  return std::visit(UpdateVisitor(text, time_us), change);
}

std::string snapshot_domain_file(std::string_view text, const DomainSnapshot& domain) {
  std::string updated = with_identity(text, domain.incarnation, domain.handle);
  if (domain_file_value(text, "incarnation") != std::to_string(domain.incarnation)) {
    updated = identity_lines(domain.incarnation, domain.handle);
    append_line(updated, "introduced", kUnknownField);
  }
  if (!domain.is_shut_down) return without_shutdown(updated);
  if (domain_file_value(updated, "shutdown").empty()) {
    append_line(updated, "shutdown", std::string(kUnknownField) + ' ' + std::string(kUnknownField));
  }
  return updated;
}

std::string_view domain_file_value(std::string_view text, std::string_view key) noexcept {
  while (!text.empty()) {
    const std::string_view line = text.substr(0, text.find('\n'));
    text.remove_prefix(std::min(text.size(), line.size() + 1));
    if (line.starts_with(key) && line.substr(key.size()).starts_with(' ')) {
      return line.substr(key.size() + 1);
    }
  }
  return {};
}

std::string shutdown_reason_name(std::optional<std::uint8_t> reason) {
  if (!reason) return std::string(kShutdownReasons.name(ShutdownReason::kNotReported));
  if (*reason <= static_cast<std::uint8_t>(ShutdownReason::kSoftReset))
    return std::string(kShutdownReasons.words[*reason]);
  return "reason-" + std::to_string(*reason);
}

}  // namespace vxs::store
