#!/usr/bin/python3
"""Runs an administrator's procedures in any order on a simulated pool. See procedures/README.md."""

import argparse
import itertools
import random
import sys
from pathlib import Path

from machines import isolate
from procedures.administrator import Administrator, BadAdvice
from procedures.model import ETCD_HOSTS, SafetyViolation
from procedures.xen_host import VMS, create_pool, report
from programs import BUILD

# The orders that have damaged a disk.
REGRESSIONS = {
    "rejoin": "start! web1 host-a; save web1; kill host-a; release! host-a; remove! host-a; "
              "start! web1 host-b; stop web1; rejoin! host-a; resume! web1 host-a",
    "old-cluster": "start! web1 host-c; kill host-b host-c; restore host-a local; release! host-b; "
                   "release! host-c; start! web1 host-a; write! host-a; boot host-b host-c; start! web2 host-c",
    "unseen-restore": "start! web1 host-c; save web1; kill host-b host-c; restore host-a local; release! host-b; "
                      "release! host-c; start! web1 host-a; kill host-a; boot host-b host-c",
    "used-image": "start! web1 host-a; save web1; back_up!; resume! web1 host-a; stop web1; kill host-a; "
                  "boot host-a; restore host-a backup; rejoin! host-b; rejoin! host-c",
}
REFUSABLE = {"start", "resume", "migrate", "release", "remove", "rejoin", "back_up"}


def possible_steps(admin):
    """Returns the weight and the possible arguments of each procedure."""
    model, hosts = admin.model, sorted(admin.hosts)
    on, off = [host for host in hosts if host in model.on], [host for host in hosts if host not in model.on]
    places = [(vm, host) for vm in VMS for host in on if model.running.get(vm) != host]
    others = [host for host in hosts if model.serving() - {host}]
    members = [host for host in others if host in model.cluster.members]
    dead = [host for host in members if host in off]
    outside = [host for host in others if host not in model.cluster.joined]
    sources = [(host, "local") for host in on if host in ETCD_HOSTS & model.cluster.members]
    sources += [(host, "backup") for host, _ in sources if admin.backup and host in admin.backup.members]
    saved = [(host, vm) for vm, host in model.images if host in members]
    return {
        "start": (2 * (len(VMS) - len(model.running)), [place for place in places if place[0] not in model.running]),
        "resume": (2, [place for place in places if place in model.images and not model.has_lost_release(*place)]),
        "migrate": (2, [place for place in places if place[0] in model.running]),
        "save": (2, zip(model.running)),
        "stop": (2, zip(model.running)),
        "kill": (1 if off else 4, [*zip(on), *itertools.combinations(on, 2)]),
        "shut_down": (1 if off else 4, zip(model.running.values())),
        "boot": (2 * len(off), [*zip(off), *[off] * len(off)]),
        "release": (1 + 2 * len(dead), [*zip(members + 5 * dead), *saved]),
        "remove": (1 + 6 * len(dead), zip(members + 5 * dead)),
        "rejoin": (0.5 + 3 * len(outside), zip(others + 5 * outside)),
        "back_up": (1 if admin.backup else 3, [()] * len(model.serving())),
        "restore": (1 if model.has_quorum() else 20, sources),
        "status": (1, zip(sorted(model.on & model.cluster.joined)))}


def start_all(admin, rng):
    return (f"start! {vm} {rng.choice(sorted(admin.model.on))}" for vm in VMS)


def return_unseen(model):
    """Boots the old members while the restored one is off. Independent steps almost never do that."""
    restored, = ETCD_HOSTS & model.on
    yield from (f"release! {host}" for host in sorted(model.cluster.members - model.on)[:1])
    yield f"write! {restored}"
    if old := sorted(ETCD_HOSTS - model.on):  # The advice may have led to their boot.
        yield f"kill {restored}"
        yield f"boot {' '.join(old)}"


def random_schedule(admin, rng, count):
    """Yields each step once the previous one has run. In the end, every VM and the HA store must work."""
    yield from start_all(admin, rng)
    for _ in range(count):
        steps = {name: (weight, choices) for name, (weight, arguments) in possible_steps(admin).items()
                 if (choices := list(arguments))}
        name, = rng.choices(list(steps), [weight for weight, _ in steps.values()])
        yield " ".join([name + "!" * (name in REFUSABLE and rng.random() < 0.7), *rng.choice(steps[name][1])])
        if name == "restore" and len(ETCD_HOSTS - admin.model.on) == 2 and rng.random() < 0.5:
            yield from return_unseen(admin.model)
        if name == "start" and admin.model.has_quorum():
            yield f"write! {min(admin.model.serving())}"
    yield "repair"
    yield from [f"stop {vm}" for vm in admin.model.running]
    yield from start_all(admin, rng)
    yield f"write! {min(admin.model.serving())}"


def perform(admin, step):
    """Runs one step, and probes the pool if the step may have left a disk unprotected."""
    model, (name, *arguments) = admin.model, step.replace("!", "").split()
    on, joined = model.on.copy(), model.cluster.joined.copy()
    try:
        admin.perform(name, *arguments, **({"insist": True} if "!" in step else {}))
    except BadAdvice:
        admin.probe()
        raise
    if (model.on - on or model.cluster.joined != joined or name == "restore" or model.has_obsolete_quorum()
            or name == "stop" and model.images):
        admin.probe()


def run(seed, options):
    """Runs one schedule on a new pool, and returns its failures."""
    failures, done = [], []
    # With an odd seed, the pool also has a host without etcd.
    with create_pool(sorted(ETCD_HOSTS) + ["host-d"] * (seed % 2), options.build.resolve()) as hosts:
        admin = Administrator(hosts, random.Random(f"advice {seed}"), options.patience)
        steps = (REGRESSIONS.get(options.schedule, options.schedule).split(";") if options.schedule
                 else random_schedule(admin, random.Random(seed), options.steps))
        try:
            for step in steps:
                done.append(step.strip())
                report(f"== {done[-1]}")
                try:
                    perform(admin, step)
                except BadAdvice as error:
                    failures.append(f"{done[-1]}: {error}")
                    report(f"FAILED: {error}")
            admin.probe()
        except SafetyViolation as error:
            failures.append(str(error))
        finally:
            print(f"To repeat: --seed {seed} '{'; '.join(done)}'", flush=True)
    return [f"seed {seed}: {failure}" for failure in failures]


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("schedule", nargs="?",
                        help=f"run these steps instead of random ones, or one of {', '.join(REGRESSIONS)}")
    parser.add_argument("--seed", type=int, default=0, help="start with this seed")
    parser.add_argument("--runs", type=int, default=1, help="run this many schedules")
    parser.add_argument("--steps", type=int, default=30, help="set the length of a random schedule")
    parser.add_argument("--patience", type=int, default=60, metavar="SECONDS",
                        help="retry a refusal without usable advice for this long")
    parser.add_argument("--build", type=Path, default=BUILD, metavar="DIR", help="test the programs of another build")
    options = parser.parse_args()
    if not Path("/etc/xen/scripts/block-common.sh").exists():
        print("SKIP: missing package: xen-utils-common")
        return 77
    isolate()
    failures = list(itertools.chain(*(run(options.seed + index, options) for index in range(options.runs))))
    for failure in failures:
        print(f"FAILED: {failure}")
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
