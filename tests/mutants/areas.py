"""The code that a sample mutates, and the fast tests for each part of it."""

import dataclasses


@dataclasses.dataclass(frozen=True)
class Area:
    """A scope is a prefix, or a tuple of prefixes, of the files whose mutants a test runs on."""
    targets: dict  # a directory or a file: the CMake target that compiles it. The longest match counts.
    programs: dict  # a pattern for GoogleTest programs, as DIRECTORY/NAME below tests/: its scope
    scripts: dict = dataclasses.field(default_factory=dict)  # the ctest name of a Python test: its scope
    slow: str = ""  # an expression for the suites that take too long for what they detect
    labels: frozenset = frozenset()  # if any are given, a test needs one of them

    def target(self, file):
        """Returns None if the file is not in this area."""
        matches = [path for path in self.targets if f"{file}/".startswith(f"{path}/")]
        return self.targets[max(matches, key=len)] if matches else None

    def files(self, root):
        return sorted({file for path in self.targets for file in [root / path, *(root / path).rglob("*.cc")]
                       if file.suffix == ".cc"})


CORE = Area(
    targets={"protocol": "vxs_protocol", "store/tree": "vxs_tree", "transactions": "vxs_transactions",
             "daemon/server": "vxs_server", "daemon/session": "vxs_server", "daemon/transport": "vxs_transport"},
    programs={
        "unit/protocol/*": "protocol",
        **{f"fuzz/fuzz_replay_{name}": "protocol" for name in "control_arguments escape path permissions wire".split()},
        "unit/store/tree/*": "store/tree",
        "*/tree_integration_test": "store/tree",
        "*/transactions/*": ("protocol", "store/tree", "transactions"),
        "fuzz/fuzz_replay_branch_log": "transactions",
        "unit/daemon/session/*": "daemon/session",
        "crash/session/*": "daemon/session",
        "integration/daemon/transport/*": ("daemon/server/connection", "daemon/session", "daemon/transport"),
        "unit/daemon/server/*": ("protocol", "store/tree", "transactions", "daemon/server", "daemon/session"),
        "unit/daemon/transport/*": "",
        "fuzz/fuzz_replay_core": "",
        "*/conformance_test": "",
    },
    slow=r"conformance_test\.(Large.*|Wireshark)")

HISTORY = ("store/history", "daemon/history")
COMMANDS = "tools/vxs/commands"
DATA = Area(
    targets={
        "store/journal": "vxs_journal",
        "store/history": "vxs_history_format",
        "store/history/reader": "vxs_history",
        **{f"store/history/{name}": "vxs_history_writer" for name in ("refs", "retention", "shadow", "writer")},
        "daemon/history": "vxs_daemon",
        "daemon/history/follower": "vxenstored-history",
        "daemon/history/protocol": "vxs_history_protocol",
        **{f"{COMMANDS}/{name}.cc": "vxs_commands" for name in "export fsck import pin redact report restore".split()},
        "tools/vxs/report": "vxs_report",
        "replication/ha": "vxs_replication",
        "replication/ha/service": "vxenstored-replicate",
        "replication/pool/lineage_file.cc": "vxs_replication",
        "replication/locks": "vxs_replication",
    },
    programs={
        "*/store/journal/*": "store/journal",
        "*/store/history/*": "store/history",
        "unit/daemon/history/*": "daemon/history",
        "integration/daemon/history/*": ("store/journal", *HISTORY),
        "crash/app_crash_test": ("store/journal", "daemon/history"),
        "*/vxs_data_test": ("store", "daemon", "tools"),
        "*/replication_test": "replication",
        "*/replication_integration_test": "replication/ha",
        "*/pool_basics_test": "replication",
    },
    scripts={
        "history_year": ("store", "daemon", "tools"),
        "answers": HISTORY,
        "answer_limits": ("store/history", COMMANDS),
        "history_ending": "daemon/history",
        "history_publications": HISTORY,
        "history_retention": HISTORY,
        "clock_error": "store/history",
        "lost_store": ("store/journal", "daemon/history", COMMANDS),
        "provisioning_secrets": ("store/history", "tools"),
        "report_file": ("store/history/format", "store/history/reader", "tools"),
        "saved_history": ("store/history", COMMANDS),
        "command_refusals": ("store/history/retention", "tools"),
        "backup": HISTORY,
        "ha_history_withdrawn": ("daemon/history", "replication/ha", COMMANDS),
        "released_samples": ("store", "daemon", "tools"),
        **dict.fromkeys(("clone_cache", "other_host", "races_plain", "races_random", "races_refusals",
                         "recordings_causes", "saved_files", "unrecorded_start"), "store/history/reader"),
    },
    labels=frozenset({"default", "pool"}))

AREAS = {"core": CORE, "data": DATA}
