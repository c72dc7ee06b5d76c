"""Runs QEMU in software emulation with a timeout, and records the serial console."""

import os
import re
import selectors
import subprocess
import time
from dataclasses import dataclass

from . import markers

# Work around two emulation bugs in QEMU 7.2: SMAP crashes dom0 on its first return to user space,
# and XSAVE randomly corrupts user space (hence xsave=0 below).
CPU_MODEL = "max,-smap"
MEMORY_MB = 4096
DOM0_MEMORY_MB = 1024
XEN_ARGUMENTS = [
    "console=com1",
    "com1=115200,8n1",
    f"dom0_mem={DOM0_MEMORY_MB}M,max:{DOM0_MEMORY_MB}M",
    "dom0_max_vcpus=1",
    "loglvl=warning",
    "guest_loglvl=warning",
    "noreboot",
    "serial_tx_buffer=1M",
    "spec-ctrl=no",
    "xsave=0",
]
# QEMU emulates AMD SVM, but no IOMMU here. It can report an intercepted RDTSCP as RDTSC.
PVH_DOM0_ARGUMENTS = ["dom0=pvh", "bootscrub=0", "dom0-iommu=none", "cpuid=no-rdtscp"]
KERNEL_ARGUMENTS = ["console=hvc0", "quiet", "loglevel=4", "mitigations=off", "nokaslr", "norandmaps"]
# Derives the emulated clock from the number of executed instructions (2 ns each).
COUNT_INSTRUCTIONS = ["-icount", "shift=1", "-rtc", "clock=vm"]
# Console messages that indicate that the emulated machine has stopped.
FATAL_MESSAGE = re.compile(
    r"Kernel panic|\(XEN\) Panic on CPU|Domain 0 (crashed|shutdown)|Attempted to kill"
)


@dataclass
class Outcome:
    """The result of a run: the error (None if there was none), duration and console lines."""

    error: str | None
    seconds: float
    lines: list


def command(boot, image, pvh_dom0):
    xen = " ".join(XEN_ARGUMENTS + (PVH_DOM0_ARGUMENTS if pvh_dom0 else []))
    kernel = " ".join([str(boot["dom0"]), "rdinit=/init", *KERNEL_ARGUMENTS])
    return [
        "qemu-system-x86_64",
        *("-accel", "tcg", "-machine", "pc", "-cpu", CPU_MODEL, "-smp", "1"),
        *("-m", str(MEMORY_MB), "-display", "none", "-net", "none", "-monitor", "none"),
        *("-no-reboot", "-serial", "stdio"),
        *("-kernel", str(boot["xen"]), "-append", xen),
        *("-initrd", f"{kernel},{image}"),
    ]


def cpu_seconds(pid):
    """Returns the process's CPU time, which depends less on host load than elapsed time does."""
    with open(f"/proc/{pid}/stat", encoding="ascii") as stat:
        fields = stat.read().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def read_lines(process, deadline):
    """Yields output lines until end of file. At the deadline, yields None and stops."""
    partial = b""
    with selectors.DefaultSelector() as selector:
        selector.register(process.stdout, selectors.EVENT_READ)
        while True:
            remaining = deadline - time.monotonic()
            if remaining <= 0 or not selector.select(remaining):
                yield None
                return
            data = os.read(process.stdout.fileno(), 65536)
            if not data:
                return
            *complete, partial = (partial + data).split(b"\n")
            for line in complete:
                yield line.replace(b"\r", b"").decode("utf-8", "backslashreplace")


def run(arguments, timeout, log, echo):
    """Runs a QEMU command, copies the console to `log` and passes each marker line to `echo`.

    Each log line starts with the elapsed time and QEMU's CPU time, in seconds.
    """
    start = time.monotonic()
    process = subprocess.Popen(
        arguments,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        start_new_session=True,
    )
    lines, error, deadline = [], None, start + timeout
    try:
        for line in read_lines(process, deadline):
            if line is None:
                error = error or f"timed out after {timeout} s"
                break
            cpu_time = cpu_seconds(process.pid)
            log.write(f"{time.monotonic() - start:7.2f} {cpu_time:7.2f} {line}\n")
            log.flush()
            lines.append(line)
            if markers.is_marker(line):
                echo(line)
            if FATAL_MESSAGE.search(line) and not error:
                error = f"the emulated machine stopped: {line.strip()}"
                deadline = min(deadline, time.monotonic() + 3)  # A backtrace may follow.
    finally:
        process.kill()
        process.wait()
    return Outcome(error, time.monotonic() - start, lines)
