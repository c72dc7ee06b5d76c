// The words that the help and the usage errors of vxs explain or correct.
#pragma once

#include <array>
#include <string_view>

#include "store/base/cli11/help.hh"

namespace vxs::tools {

inline constexpr std::string_view kSuggestionOrder =
    "why vms top restore wait watches report web log show ls read diff blame path status "
    "metrics quota fsck pin redact export import";

inline constexpr std::array<cli11::Placeholder, 4> kPlaceholders{{
    {"REV",
     "A revision: a sequence number (83, '#83'), commit ID, pin, HEAD, HEAD~3, 23^, or a time (1h, "
     "'1 hour ago', today, yesterday, 07:24, 2026-11-22T07:24:05, @1700000000)",
     "a shell treats #83 as a comment, so write 83 or '#83'; HEAD is the newest change"},
    {"VM",
     "A name (web1, web1/7), UUID, domid (7, dom7) or domain instance (dom7#161, web1@07:24)"},
    {"PATH",
     "A Xenstore path: absolute, relative to /local/domain/0, or relative to a VM's domain path "
     "(web1:device/vif/0/state)"},
    {"AUTHOR",
     "A client as vxs prints it: a command (xl), a process ('xl[656]'), a VM, 'dom0 kernel' or "
     "daemon"},
}};

/// `xl list` and `docker ps` list VMs.
inline constexpr auto kEquivalents = std::to_array<cli11::HelpStyle::Pair>({
    {"activity", "'top time'"},
    {"at", "'ls --at REV' or 'read --at REV'"},
    {"cat", "'read'"},
    {"compare", "'diff'"},
    {"conflicts", "'log --failed' or 'top conflicts'"},
    {"diagnose", "'why'"},
    {"get", "'read'"},
    {"grep", "'log --grep'"},
    {"gui", "'web'"},
    {"history", "'log'"},
    {"list", "'vms'"},
    {"names", "'vms --names'"},
    {"ps", "'vms'"},
    {"races", "'log --races'"},
    {"retention", "'status --history'"},
    {"revert", "'restore'"},
    {"rm", "the program 'xenstore-rm'"},
    {"search", "'log --grep'"},
    {"tree", "'ls'"},
    {"ui", "'web'"},
    {"undo", "'restore'"},
    {"write", "the program 'xenstore-write'"},
});

inline constexpr cli11::HelpStyle kHelpStyle{
    .placeholders = kPlaceholders,
    .equivalents = kEquivalents,
    .suggestion_order = kSuggestionOrder,
    .foreign_option = "--stat",  // Git's, and not an abbreviation of --state-dir
};

}  // namespace vxs::tools
