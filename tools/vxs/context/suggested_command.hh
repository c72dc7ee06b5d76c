// Makes the commands that vxs suggests work when they are pasted into a shell.
//
// Advice spells a command as 'vxs COMMAND ...', in single quotes and without global options, so the
// code that gives the advice does not depend on the command line. report() and the other code that
// prints advice pass it through with_source().
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "protocol/ids.hh"
#include "store/base/shell_text.hh"
#include "tools/vxs/context/source_options.hh"

namespace vxs::tools {

/// Returns "dom7@161", which selects the same VM after its name or domid has been reused.
/// REQUIRES: the VM's domain path existed at `seq`.
[[nodiscard]] std::string instance_operand(DomId domid, Seq seq);

/// Returns the start of a command on `subject` that uses the same source, such as "vxs -R a.git".
[[nodiscard]] std::string command_prefix(const CommonOptions& common, Subject subject);

/// Gives each command in `advice` its command_prefix(). If a command cannot use the selected
/// repository, adds where to run it. `subject` overrides the commands' own subjects.
/// A query needs no -R if VXS_REPOSITORY selected the history.
[[nodiscard]] std::string with_source(const CommonOptions& common, std::string_view advice,
                                      std::optional<Subject> subject = std::nullopt);

/// Replaces the spaces within each command. Search the result for the places to wrap `advice`.
[[nodiscard]] std::string mask_command_spaces(std::string advice);

}  // namespace vxs::tools
