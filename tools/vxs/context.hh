// What every subcommand is given, and the small things they share.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "protocol/ids.hh"
#include "store/history_reader/commit.hh"
#include "store/history_reader/error.hh"
#include "store/history_reader/moment.hh"
#include "store/history_reader/repository.hh"
#include "store/history_reader/tree_view.hh"
#include "store/history_reader/vm.hh"
#include "tools/vxs/options.hh"
#include "tools/vxs/output.hh"

namespace vxs::tools {

namespace reader = store::reader;

struct Context {
  const CommonOptions& common;
  Output& out;
  [[nodiscard]] bool json() const noexcept { return common.json; }
};

/// Where a daemon with these options keeps things.
struct Location {
  std::string state_dir, history_dir, journal_dir, run_dir, socket;
  std::uint64_t history_bytes = 0;  ///< that the history may take; 0: any amount
  DomId store_domid = 0, control_domid = 0;
};
/// Resolves --state-dir, --config and --repository as the daemon does. Errors: kUsage (a bad
/// configuration file).
[[nodiscard]] reader::ReadResult<Location> locate(const CommonOptions& common);

/// Opens the history repository, with everything that was done before (up_to_date.hh). What may be
/// missing is said on stderr.
[[nodiscard]] reader::ReadResult<reader::Repository> open_history(const Context& context);

/// Up to when it is known what happened, in µs, if `head` is the newest commit: until now, and in a
/// clone, which may be old, until that was made.
[[nodiscard]] std::int64_t known_until(const CommonOptions& common, const reader::CommitHead& head);

/// Understands a MOMENT, which may be the name of a pin, and finds its commit.
[[nodiscard]] reader::ReadResult<store::ObjectId> find_moment(const reader::Repository& repository,
                                                              std::string_view moment);
/// A Seq within a folded commit has no tree of its own: says on stderr which one `commit`, found
/// for the MOMENT `text`, has.
[[nodiscard]] reader::ReadResult<void> say_if_folded(const reader::Repository& repository,
                                                     const store::ObjectId& commit,
                                                     std::string_view text);
/// A VM that somebody typed (store/history_reader/vm.hh), as of now. Errors: as there.
[[nodiscard]] reader::ReadResult<reader::VmLife> find_vm(const reader::Repository& repository,
                                                         std::string_view text, bool ever = true);

/// A PATH that somebody typed, and the VM that it names, if it does: at other times the path may be
/// another VM's.
struct Place {
  std::string path;
  reader::VmLife vm{};
};
/// Understands what canonical_path() does, and "web1:device/vif/0/state": a path in the home of a
/// VM (store/history_reader/vm.hh). `now`: the commit at which the VM is looked for. Errors: as
/// both.
[[nodiscard]] reader::ReadResult<Place> find_place(const reader::Repository& repository,
                                                   const store::ObjectId& now,
                                                   std::string_view text);
/// The tree of a commit; an empty one if the VM of `place` was not there.
[[nodiscard]] reader::ReadResult<reader::TreeView> tree_at(const reader::Repository& repository,
                                                           const store::ObjectId& commit,
                                                           const Place& place = {});

/// A path as clients write it, absolute or relative to /local/domain/0, made canonical. A slash at
/// the end is forgiven. Errors: kUsage.
[[nodiscard]] reader::ReadResult<std::string> canonical_path(std::string_view path);

/// Prints "vxs: <message>" on stderr, with the hint for permission errors (permission.hh).
void print_error(const std::string& message);
/// Says "vxs: …" on stderr and returns the exit code that belongs to the error.
int report(Context& context, const reader::ReadError& error);

/// A value on one line: bare if it is plain, else escaped between double quotes.
[[nodiscard]] std::string display_value(std::string_view value);

}  // namespace vxs::tools
