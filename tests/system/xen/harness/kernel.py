"""Decompresses Xen and the kernels on the host, because doing so under emulation is slow."""

import gzip
import lzma
import struct
import subprocess
import zlib

from .errors import SetupError
from .packages import XEN, locked

# Offsets in a bzImage; see Documentation/arch/x86/boot.rst in Linux.
SETUP_SECTORS = 0x1F1
PAYLOAD = 0x248  # Two 32-bit words: the offset from the end of the set-up code, and the length.


def decompress_with(program, data):
    # The kernel build appends the uncompressed size (4 bytes), which is not part of the stream.
    command = [program, "-d", "-c"]
    return subprocess.run(command, input=data[:-4], capture_output=True, check=False).stdout


DECOMPRESSORS = {
    b"\xfd7zX": lambda data: lzma.LZMADecompressor().decompress(data),
    b"\x1f\x8b": lambda data: zlib.decompressobj(31).decompress(data),
    b"\x02!L\x18": lambda data: decompress_with("lz4", data),
    b"(\xb5/\xfd": lambda data: decompress_with("zstd", data),
}


def unpack_kernel(image):
    """Returns the ELF file contained in a bzImage."""
    offset, length = struct.unpack_from("<II", image, PAYLOAD)
    start = (image[SETUP_SECTORS] + 1) * 512 + offset
    payload = image[start:start + length]
    for magic, decompress in DECOMPRESSORS.items():
        if payload.startswith(magic):
            elf = decompress(payload)
            if elf.startswith(b"\x7fELF"):
                return elf
    raise SetupError(f"cannot decompress the kernel: unknown format ({payload[:6]!r})")


def boot_files(tree, cache):
    """Returns the paths of the cached, decompressed files, keyed by "xen", "dom0" and "guest"."""
    sources = {
        "xen": (tree.file(f"/boot/xen-{XEN}-amd64.gz"), gzip.decompress),
        "dom0": (tree.file(f"/boot/vmlinuz-{tree.kernel_version('dom0')}"), unpack_kernel),
        "guest": (tree.file(f"/boot/vmlinuz-{tree.kernel_version('guest')}"), unpack_kernel),
    }
    files = {}
    for name, (source, unpack) in sources.items():
        files[name] = cache / f"{name}.elf"
        with locked(cache):
            if not files[name].exists():
                partial = cache / f"{name}.partial"
                partial.write_bytes(unpack(source.read_bytes()))
                partial.rename(files[name])
    return files
