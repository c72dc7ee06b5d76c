// The argument of --by, which accepts every name that vxs prints for a client.
#pragma once

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "store/base/result.hh"
#include "store/history/format/watch_log.hh"
#include "store/history/index/commit_keys.hh"
#include "tools/vxs/context/context.hh"

namespace vxs::tools {

class LauncherFilter;

/// Selects clients by one of these forms:
///   xl, xl[656], [656]    a command, a process, or a process ID; each may end in @HOST
///   a VM argument         every client in that domain (store/history/reader/vm.hh)
///   dom0 kernel           the ring of dom0, without its processes
///   daemon, unknown       the changes that no client made
///   vif-openvsw…          the clients whose printed names start like this
///   cron.service, alice   the clients that a parent, unit or user launched (launcher_filter.hh)
/// A text that fits several forms selects the clients of each, so 656 is also a process ID.
class AuthorName {
 public:
  /// Needs no history, and so recognises a VM only by its domid or its printed name.
  explicit AuthorName(std::string_view text);
  /// Also looks up `text` as a current or past VM. `repository` must outlive the result. Errors:
  /// kInvalid (an ambiguous name), kIo.
  [[nodiscard]] static Result<AuthorName> resolve(const reader::Repository& repository,
                                                  std::string_view text);

  [[nodiscard]] const std::string& argument() const noexcept { return text_; }
  [[nodiscard]] bool is_vm() const noexcept { return vm_.has_value(); }

  /// `client` is the printed name, such as "xl[656]", "web1 (dom7)" or "dom0 kernel", of a client
  /// that was connected at record `seq`. The default is the present.
  [[nodiscard]] bool matches(std::string_view client, DomId domid, Seq seq = ~Seq{0}) const;
  /// A change made through a tool such as xenstore-write matches both the tool and its caller.
  [[nodiscard]] bool matches(const reader::HistoryCommit& commit) const;
  [[nodiscard]] bool matches(const store::WatchEvent& watch) const;

  /// Returns a predicate that accepts a key of every matching commit, or an empty function if the
  /// index cannot narrow the search.
  [[nodiscard]] store::KeyPredicate index_predicate() const;

 private:
  /// The parts of "xl[656]@host". A part that is absent is empty.
  struct Process {
    std::string command, pid, host;
    [[nodiscard]] static Process parse(std::string_view text);
  };

  [[nodiscard]] bool matches_process(std::string_view command, std::string_view pid,
                                     std::string_view host) const;
  [[nodiscard]] bool matches_domain(DomId domid, Seq seq) const;

  std::string text_;
  Process process_;
  std::optional<reader::DomainInstance> vm_;
  std::optional<std::string> prefix_;         ///< Set for a truncated name.
  std::shared_ptr<reader::VmLabels> labels_;  ///< Set by resolve() for a truncated name.
  std::shared_ptr<LauncherFilter> launcher_;  ///< May be set by resolve().
};

/// Selects the clients that have any of several names, or all clients if there is none. The
/// functions are those of AuthorName.
class AuthorFilter {
 public:
  explicit AuthorFilter(const std::vector<std::string>& texts = {})
      : names_(texts.begin(), texts.end()) {}
  [[nodiscard]] static Result<AuthorFilter> resolve(const reader::Repository& repository,
                                                    const std::vector<std::string>& texts);

  [[nodiscard]] bool selects_all() const noexcept { return names_.empty(); }
  [[nodiscard]] const std::vector<AuthorName>& names() const noexcept { return names_; }
  template <typename... Arguments>
  [[nodiscard]] bool matches(const Arguments&... arguments) const {
    return selects_all() || std::ranges::any_of(names_, [&](const AuthorName& name) {
             return name.matches(arguments...);
           });
  }
  [[nodiscard]] store::KeyPredicate index_predicate() const;

 private:
  std::vector<AuthorName> names_;
};

}  // namespace vxs::tools
