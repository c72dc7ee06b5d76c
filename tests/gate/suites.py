"""The suites of tests/long, in the order in which they start, and those of the release gate."""

import dataclasses
import pathlib

ROOT = pathlib.Path(__file__).resolve().parents[2]

# The number of CPUs that a suite uses. The gate runs suites together up to a sum of ALONE.
SLEEPS, WAITS, ONE, BOTH, ALONE = 0.05, 0.4, 1, 2, 2.5


@dataclasses.dataclass(frozen=True)
class Suite:
    name: str
    group: str
    minutes: float  # for `size`, on two 2.0 GHz cores with empty caches
    cpus: float
    description: str  # {} is the size
    script: str  # bash; runs in the source directory, after prelude.sh
    size: int = 0  # 0 if the suite has no size
    needs: tuple = ("build",)  # the suites whose files it uses; their needs are implied
    locks: str = ""  # names a directory that only one suite can use at a time


def on_pool(scenarios):
    return "on_hosts 12 run --pool " + " ".join(scenarios)


POOL_START = ["boot", "install", "create", "start"]
POOL_STORAGE = ["ha-store", "lvm", "post-mortem", "save"]
POOL_FAILOVER = ["pacemaker", "failover"]
POOL_REST = sorted({path.stem for path in (ROOT / "tests/system/host/pool-scenarios").glob("*.sh")}
                   - {*POOL_START, *POOL_STORAGE, *POOL_FAILOVER})

SUITES = [
    # It installs the packages of all suites, because concurrent runs of apt fail.
    Suite("tools", "platform", 2, BOTH, "Install the compilers, emulators and other tools",
          """for list in {build,optional,analysis,replication,web,xen,host,arm64_xen}_packages \
               {static,package,rpm,release,pacemaker}_packages; do
               list+='[@]'
               wanted+=("${!list}")
             done
             install_missing "${wanted[@]}" systemd-container podman runc
             tools/dev/promtool --download
             tests/fakexen/with-debian-13 true""", needs=()),
    Suite("build", "platform", 20, BOTH, "Build all programs and tests",
          "configure release -DVXS_STATIC=ON; compile release", needs=("tools",)),

    # Other platforms and builds.
    Suite("trixie", "platform", 20, BOTH, "Run both README commands on a new Debian 13, as root",
          "tests/system/packages/on_debian --new --ccache --as root trixie", needs=("tools",)),
    Suite("package-13", "platform", 14, BOTH, "Build the packages on Debian 13",
          """tests/system/packages/on_debian --ccache trixie tools/package deb --output build-package/trixie
             keep_packages 13 build-package/trixie""", needs=("tools",)),
    Suite("package", "platform", 8, BOTH, "Build the packages on Debian 12, and test their programs",
          """tools/package deb
             keep_packages 12 build-package
             tests/system/packages/binaries "$build" build-package/vxenstored_*.deb"""),
    Suite("pool", "platform", 27, BOTH, "Create a pool of emulated Xen hosts, and start a VM",
          on_pool(POOL_START), needs=("package",), locks="hosts-12"),
    Suite("pool-faults", "platform", 50, BOTH, "In that pool, migrate a VM, and lose hosts and the quorum",
          # Each scenario gets new QEMU processes: a guest once hung after a used one loaded a snapshot.
          "\n".join(on_pool(["--resume", name]) + " || failed=1" for name in POOL_REST),
          needs=("pool",), locks="hosts-12"),
    Suite("pool-storage", "platform", 35, BOTH, "In that pool, test the HA store, LVM, a save and a post-mortem",
          on_pool(["--resume", *POOL_STORAGE]), needs=("pool",), locks="hosts-12"),
    Suite("pool-failover", "platform", 15, BOTH, "In that pool, migrate and restart a VM through Pacemaker",
          on_pool(["--resume", *POOL_FAILOVER]), needs=("pool",), locks="hosts-12"),
    Suite("load", "soak", 20, ALONE, "Run the default tests under load, without stock daemons (runs: {})",
          """unset VXS_SEED
             VXS_QUICK=1 tests/under_load --without-stock $size "$build" -L '^(default|pool)$'""", 1),
    Suite("bookworm", "platform", 20, BOTH,
          "Run both README commands on a new Debian 12, with a container's privileges",
          "tests/system/packages/on_debian --new --ccache --as container bookworm", needs=("tools",)),
    Suite("old-release", "platform", 10, BOTH, "Build 0.6.0 from the Git history",
          """old=${VXS_OLD_BUILD_DIR:-$(tests/integration/daemon/update/releases/build-old "$build")}
             echo "$old" >"$build/long/old-release"
          """),
    Suite("ctest", "platform", 35, BOTH, "Run every ctest test with its full workload",
          """unset VXS_SEED
             part tools/dev/run-ctest --strict "$build" -j $(($(nproc) + 3))
             # A test must not use the directories of an installed vxenstored.
             part test -z "$(compgen -G '/run/vxenstored*'; compgen -G '/var/lib/vxenstored*')"
          """),
    Suite("asan", "platform", 45, BOTH, "Run all tests that support ASan and UBSan",
          "sanitize asan sanitize sanitize_long", needs=("tools",)),
    Suite("tsan", "platform", 11, BOTH, "Run all tests that support TSan",
          "sanitize tsan threads", needs=("tools",)),
    Suite("tidy", "platform", 25, BOTH, "Run clang-tidy on every product source",
          "tools/dev/lint --all", needs=("tools",)),
    Suite("release", "platform", 49, BOTH, "Check that the packages are reproducible; build them with rpmbuild",
          'tests/system/packages/release "$build"'),
    Suite("arm64", "platform", 29, BOTH, "Cross-compile, and run the core unit tests under qemu-user",
          "tests/system/packages/arm64", needs=("tools",)),
    Suite("testing", "platform", 20, BOTH, "Run both README commands on a new Debian testing, as an ordinary user",
          "tests/system/packages/on_debian --new --as user testing", needs=("tools",)),
    Suite("dev", "platform", 36, BOTH, "Check the syntax of each file separately, to find missing includes",
          "tools/dev/check-sources syntax", needs=("tools",)),
    Suite("host-13", "platform", 95, ONE, "Test the package on an emulated Debian 13 Xen host",
          "on_hosts 13 run", needs=("build", "package-13")),

    Suite("upgrade", "platform", 11, ONE, "Upgrade stores and a pool from 0.6.0; return after failed updates",
          """use_old_release
             part upgrade_test
             part python3 tests/integration/daemon/update/releases/downgrade_test.py
             part python3 tests/integration/year/year_test.py --upgrade-from "$VXS_OLD_BUILD_DIR"
             part /usr/bin/python3 tests/system/etcd/pool_upgrade_test.py
             part /usr/bin/python3 tests/system/etcd/ha_history_test.py -k upgrade""", needs=("old-release",)),
    Suite("host-upgrade", "platform", 20, ONE, "Upgrade an emulated Xen host from 0.6.0, with running guests",
          'use_old_release; on_hosts 12 run --upgrade-from "$VXS_OLD_BUILD_DIR"',
          needs=("package", "old-release"), locks="hosts-12"),
    Suite("host", "platform", 85, ONE, "Test the package on an emulated Debian 12 Xen host",
          "on_hosts 12 run", needs=("package",), locks="hosts-12"),
    Suite("record", "platform", 14, ONE, "Record a sample of tests/recordings again, with HVM guests",
          'on_hosts 12 record --daemon vxenstored --output "$build/long/recordings" basic hvm',
          needs=("package",), locks="hosts-12"),
    # Their scenario `burst` exceeds libxl's timeout unless the emulator has a CPU to itself.
    Suite("xen", "platform", 25, BOTH, "Run all scenarios on Xen 4.17; the static programs; a Xenstore domain",
          """static=(--vxenstored "$build/static/vxenstored-static" --vxs "$build/static/vxs-static")
             part tests/system/xen/run --build "$build"
             part tests/system/xen/run "${static[@]}" guest kill9 history swap
             part tests/system/xen/run "${static[@]}" --xenstore-domain"""),
    Suite("xen-trixie", "platform", 32, BOTH, "Run all scenarios on Xen 4.20; a Xenstore domain; a PVH dom0",
          """trixie='tests/system/packages/on_debian --ccache trixie'
             $trixie tools/quickstart
             part $trixie tests/system/xen/run
             part $trixie tests/system/xen/run --xenstore-domain
             $trixie tests/system/xen/run pvh-dom0 --save-images build-pvh
             tests/system/xen/run pvh-dom0 --images build-pvh""", needs=("tools",)),
    Suite("xen-arm64", "platform", 8, BOTH, "Run the scenarios and a dom0less guest on Xen for arm64",
          "tests/system/xen/run --arch arm64", needs=("arm64",)),
    Suite("xl-pairs", "platform", 26, ONE, "Race pairs of xl commands on Xen, and compare all three daemons",
          'tests/system/xen/xl-pairs "$build"'),
    Suite("container", "platform", 23, BOTH, "Build the Containerfile with Podman, and query its web UI",
          "tests/system/packages/container", needs=("tools",)),
    Suite("units", "platform", 2, WAITS, "Start, exercise, kill and stop every unit under a real systemd",
          'tests/system/systemd/systemd_test "$build"'),
    Suite("pool-setup", "platform", 19, WAITS, "Follow the pool guide with failures and kills, on etcd 3.4",
          "use_old_release; /usr/bin/python3 tests/system/etcd/pool_guide_test.py Failures Variants Interruptions",
          needs=("old-release",)),
    Suite("pacemaker", "platform", 12, ONE, "Test the resource agent with real Pacemaker, while hosts fail",
          """part /usr/bin/python3 tests/system/etcd/pacemaker_test.py
             part python3 tests/integration/replication/resource_agent_test.py Names"""),
    Suite("etcd-3.5", "platform", 31, WAITS, "Run the replication tests and the whole pool guide on etcd 3.5",
          """use_old_release
             part tests/system/etcd/with-etcd-3.5 replication_system_test
             part tests/system/etcd/with-etcd-3.5 /usr/bin/python3 tests/system/etcd/pool_guide_test.py""",
          needs=("old-release",), locks="etcd-3.5"),
    Suite("excerpts", "platform", 7, ONE, "Diagnose one in {} of the recordings' excerpts and boundaries",
          """for name in excerpt duration boundary; do
               part VXS_STRIDE=$size /usr/bin/python3 tests/integration/recordings/${name}_test.py
             done""", 7),

    # The other parts of a soak grow in proportion to its size.
    Suite("kills", "soak", 4, BOTH, "Kill the daemon {} times under load; kill all processes; check for leaks",
          """soak="kill_soak --seed $VXS_SEED"
             part $soak --kills $size --clients 32 --guests 32
             part $soak --kills $((size / 20 + 1)) --kill-all
             part $soak --kills $((size / 20 + 1)) --kill-all --directory /tmp
             part restart_leaks --restarts $((size / 5))
             sized 'size * 2' supervisor_crash_test --gtest_filter='*.DoesNotLeakOverManyRestarts'
             sized 'size / 2' supervisor_crash_test --gtest_filter='-*.DoesNotLeakOverManyRestarts'
             sized size session_crash_test --gtest_filter='SessionKill.*'""", 1000),
    Suite("crash-points", "soak", 1, ONE, "Crash at each crash point, with and without guests (rounds: {})",
          """for mode in '' '--clients 8 --guests 8' '--clients 8 --ha-store' \
               '--clients 4 --guests 4 --directory /tmp --slow-disk'; do
               part kill_soak --seed $VXS_SEED --crash-points $size $mode
             done""", 1),
    Suite("differential", "soak", 4, ONE, "Compare {} random requests with C xenstored, and hot-swap with it",
          """sized size differential_test --gtest_filter='*Vxenstored*'
             part swap_soak --seed $VXS_SEED --swaps $((size / 10000 + 1))""", 100_000),
    Suite("round-trips", "soak", 20, ONE,
          "Switch from each stock daemon of Xen 4.17 and 4.20, and back, among hostile guests (rounds: {})",
          """for release in '' tests/fakexen/with-debian-13; do
               for kind in c ocaml; do
                 sized size $release python3 tests/integration/daemon/update/swap/random_round_trip_test.py $kind
               done
             done""", 200),
    Suite("transactions", "soak", 6, ONE, "Check {} steps of random transactions, all small merges, and races",
          """sized size transactions_integration_test --gtest_filter='Oracle.*'
             sized 3 merge_test
             sized size transactions_test --gtest_filter='Resume*'
             sized 'size / 100000' python3 tests/integration/races/random_test.py""", 1_000_000),
    Suite("hostile", "soak", 3, ONE, "Run {} steps of colluding guests, garbage in rings, and floods",
          """sized size collusion_test --gtest_filter='*.Random*'
             sized 'size * 50000' transport_test --gtest_filter='*Hostile*'
             sized 'size / 80' abuse_test --gtest_filter='MinimalJournal.*:SmallRun.*'""", 2000),
    Suite("storage", "soak", 4, ONE, "Kill {} journal workloads; cut the history's power; kill its writer",
          """sized size journal_integration_test --gtest_filter='*/JournalCrashes.*'
             for ((series = 0; series * 250 < size; series++)); do
               part VXS_SEED=$((VXS_SEED + series)) history_power_cut_test
             done
             sized 'size / 10' history_integration_test --gtest_filter='*EveryReader*'""", 500),
    Suite("year", "soak", 3, ONE, "Check the history during {} random years in a host's life",
          "sized size python3 tests/integration/year/year_test.py", 2),
    Suite("answers", "soak", 15, ONE, "Check the answers to {} random questions about random lives",
          "sized size python3 tests/integration/answers/answers_test.py", 50_000),
    Suite("web-views", "soak", 10, ONE, "Compare {} random views of the web UI with their commands, per history",
          "sized size tests/system/web/run agreement", 500),
    Suite("simulation", "soak", 5, ONE, "Simulate {} fault schedules of an HA store; failovers; disk locks",
          """sized size replication_integration_test --gtest_filter='Simulation.*:SimulatedSchedules.*'
             sized 'size / 2000' app_integration_test --gtest_filter='Failover.*'
             sized 'size / 500' replication_test --gtest_filter='PoolLockModel.*'""", 100_000),
    Suite("replication", "soak", 17, ONE,
          "Inject {} faults into an HA store, and race for a disk, on etcd 3.4 and 3.5",
          """for etcd in '' tests/system/etcd/with-etcd-3.5; do
               sized size $etcd replication_system_test --gtest_filter='HaStore.*Faults'
               sized 'size * 20 / 3' $etcd replication_system_test --gtest_filter='DiskLockRace.*'
             done""", 150, locks="etcd-3.5"),
    Suite("procedures", "soak", 18, WAITS, "Run {} random orders of a pool's procedures, on etcd 3.4 and 3.5",
          """for etcd in '' tests/system/etcd/with-etcd-3.5; do
               part $etcd /usr/bin/python3 tests/system/etcd/procedures_test.py --seed $VXS_SEED --runs $size
             done
             for schedule in old-cluster unseen-restore; do
               part /usr/bin/python3 tests/system/etcd/procedures_test.py $schedule
             done""", 2, locks="etcd-3.5"),
    Suite("packages", "soak", 3, ONE, "Run {} random package lifecycles, and test the RPM",
          'sized size tests/system/packages/lifecycle "$build"', 10),
    Suite("fuzz", "soak", 20, BOTH, "Run each fuzzer for {} s",
          "tests/fuzz/run --seconds $size", 40, needs=("tools",)),
    Suite("fuzz-slow", "soak", 25, BOTH, "Run the fuzzers of the core and of the history's queries for {} s",
          "tests/fuzz/run --only core --only history --seconds $size", 1200, needs=("tools",)),
    Suite("defects", "soak", 15, BOTH, "Fuzz each planted defect for up to {} s",
          "tests/fuzz/plant --seconds $size", 900, needs=("tools",)),
    Suite("mutants", "soak", 60, ONE, "Count how many of {} random changes to the code the fast tests detect",
          "tests/mutants/run sample $VXS_SEED $size", 150, needs=("tools",)),

    Suite("footprint", "perf", 19, ONE,
          "Check memory during {} requests and in 128 MiB, and the history's size limits",
          """sized size footprint_test --gtest_filter='Footprint.MemoryStaysFlat*'
             sized 128 footprint_test --gtest_filter='Footprint.*MemoryLimit'
             sized 600 abuse_test --gtest_filter='HistoryQuota.*'
             sized 10 history_integration_test --gtest_filter='HistorySizeTest.*'""", 4_000_000),
    Suite("disk-writes", "perf", 28, SLEEPS, "Measure the disk writes for {} s at 5 changes per second",
          "sized size history_process_integration_test --gtest_filter='DiskCost.*'", 1640),
    Suite("xen-start-cost", "perf", 2, BOTH, "Compare the CPU time of a VM start with the stock daemons on Xen",
          'tests/system/xen/start-cost "$build"'),
    Suite("benchmark", "perf", 22, ALONE, "Compare with the stock daemons and 0.6.0, and check the targets",
          'use_old_release; tests/bench/publish "$build"', needs=("old-release",)),
    Suite("thresholds", "perf", 10, ALONE, "Check delays under attack; time a failover, and a stop after {} writes",
          """part conformance_test --gtest_filter='*J14_Bad*'
             part abuse_test --gtest_filter='-MinimalJournal.*:SmallRun.*'
             part app_crash_test --gtest_filter='DiskFault.*:PreservedDiskFault.*'
             sized 6000 replication_system_test --gtest_filter='LargeStore.*'
             sized 500 replication_system_test --gtest_filter='ForwardingWithTls.ForwardedWrite*'
             part "$build/tests/bench/micro_history" --benchmark_filter='ThreeValueCommits/1000$'
             sized 60 history_process_integration_test --gtest_filter='PublishLatency.*'
             sized size history_process_integration_test --gtest_filter='Stop.*:Rotation.*'""", 1_000_000),
    Suite("queries", "perf", 6, ALONE, "Compare the CPU time of each vxs query on {} changes with Git's",
          "sized size vxs_integration_test --gtest_filter='QueryLatencyTest.*'", 1_000_000),
    Suite("whole-history", "perf", 8, ALONE, "Compare searches, clones and fsck on {} changes with Git",
          "tests/bench/whole-history --changes $size", 1_000_000),
    Suite("web-ui", "perf", 6, ALONE, "Measure the latency and resource usage of the web UI on {} changes",
          "sized size tests/system/web/run performance", 1_000_000),
    Suite("copies", "perf", 10, ALONE, "Measure the lag and the cost of the histories' copies with 3 and {} hosts",
          "/usr/bin/python3 tests/system/etcd/measure_copies.py 3 $size", 32),
]

# About five hours. `ctest` includes the instruction counts.
GATE = """tools build package pool old-release ctest asan tsan upgrade host-upgrade host units kills
          crash-points differential round-trips transactions hostile storage year answers simulation
          replication procedures packages fuzz fuzz-slow""".split()
