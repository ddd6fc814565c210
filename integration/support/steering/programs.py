"""Loads the steering programs in a new network namespace, fills their maps, and runs them by BPF_PROG_TEST_RUN."""

import contextlib
import ctypes
import mmap
import os
import platform
import shutil
import socket
import struct
import subprocess
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass
from enum import IntEnum
from pathlib import Path

from support.steering.frames import OWN_MAC, TOKEN, mapped, packed

KERNEL = Path(__file__).resolve().parents[3] / "Sources/C/CGate/kernel"
PASS, DROP, REDIRECT = -1, 2, 7
FOREVER, EXPIRED = 1 << 62, 1
# Indexes of interfaces. The tunnel's device does not exist.
LOOPBACK, LINK, TUNNEL = 1, 50, 99
SLOTS, TUNNEL_ID, CLONE_NEWNET = 256, 76, 0x40000000
RECORD = struct.Struct("=III16sII16s")

# As in GateLayout.h and SteeringLayout.h.
Word = IntEnum("Word", "OPEN KEEP PASS ADDRESS ADDRESS6_FIRST ADDRESS6_LAST SERVE STEER VIEW LINK ACCEPTED NODE QUORUM ABSENT BORROWED "
               "TRANSLATED", start=0)
Node = IntEnum("Node", "ALIVE SELF TUNNEL REACHED PRESENT MTU TOKEN OTHER_TOKEN SECOND USED REFUSALS UNCLAIMED REJECTED THROTTLED "
               "STOPPED", start=0)
SEAT_NAME, SEAT_FIRST, SEAT_LAST, SEAT_TOKEN, SEAT_RESPONSES = range(16, 96, 16)

libc, libbpf = ctypes.CDLL(None), ctypes.CDLL("libbpf.so.1")
for function in ("open_file", "find_program_by_name", "next_map"):
    getattr(libbpf, f"bpf_object__{function}").restype = ctypes.c_void_p
libbpf.bpf_map__name.restype = ctypes.c_char_p


def checked(code: int) -> int:
    if code < 0:
        raise OSError(-code, os.strerror(-code))
    return code


def compile_object(source: Path, directory: Path) -> Path:
    """Compiles as Plugins/CompileGate does, with the clang of the Swift toolchain."""
    clang = Path(shutil.which(os.environ.get("SWIFT", "swift")) or "swift").resolve().with_name("clang")
    output = directory / source.with_suffix(".o").name
    options = f"-target bpf -O2 -g -Wall -Wextra -Werror -idirafter /usr/include/{platform.machine()}-linux-gnu".split()
    subprocess.run([clang if clang.exists() else "clang", *options, "-I", KERNEL, "-c", source, "-o", output], check=True)
    return output


def ip(*commands: str) -> None:
    subprocess.run(["ip", "-batch", "-"], input="\n".join(commands), text=True, check=True)


@dataclass(frozen=True)
class Result:
    verdict: int
    frame: bytes
    # Of a redirect: its interface, whether the frame enters there, and the member or neighbour that gets it.
    device: int
    enters: bool
    target: str | None

    @property
    def kind(self) -> int:
        return self.frame[2]


class Map:
    def __init__(self, pointer: ctypes.c_void_p) -> None:
        self.descriptor = libbpf.bpf_map__fd(pointer)
        self.key_size, self.value_size = libbpf.bpf_map__key_size(pointer), libbpf.bpf_map__value_size(pointer)
        self.is_hash = libbpf.bpf_map__type(pointer) in (1, 9)

    def __setitem__(self, key: bytes, value: bytes) -> None:
        assert (len(key), len(value)) == (self.key_size, self.value_size)
        checked(libbpf.bpf_map_update_elem(self.descriptor, key, value, ctypes.c_uint64(0)))

    def __getitem__(self, key: bytes) -> bytes:
        assert len(key) == self.key_size
        value = ctypes.create_string_buffer(self.value_size)
        checked(libbpf.bpf_map_lookup_elem(self.descriptor, key, value))
        return value.raw

    def __delitem__(self, key: bytes) -> None:
        checked(libbpf.bpf_map_delete_elem(self.descriptor, key))

    def __iter__(self) -> Iterator[bytes]:
        keys: list[bytes] = []
        key = ctypes.create_string_buffer(self.key_size)
        while not libbpf.bpf_map_get_next_key(self.descriptor, keys[-1] if keys else None, key):
            keys.append(key.raw)
        return iter(keys)


class Programs:
    """A loaded object. `maps` has its maps by name, and `node` the words that belong to no slot."""

    def __init__(self, pointer: ctypes.c_void_p) -> None:
        self.pointer = pointer
        self.maps: dict[str, Map] = {}
        one = ctypes.c_void_p()
        while one := ctypes.c_void_p(libbpf.bpf_object__next_map(pointer, one)):
            self.maps[libbpf.bpf_map__name(one).decode()] = Map(one)
        self.words = memoryview(mmap.mmap(self.maps["afloat_words"].descriptor, 8 * SLOTS * len(Word))).cast("Q")
        self.node = self.words[Word.NODE * SLOTS:]

    def reset(self, members: list[str], own: int = 0) -> None:
        """Empties the words and the hash maps, and seats `members`, which all respond to probes."""
        self.words.cast("B")[:] = bytes(self.words.nbytes)
        for one in self.maps.values():
            for key in one if one.is_hash else ():
                del one[key]
        self.node[Node.ALIVE], self.node[Node.SELF], self.node[Node.TUNNEL] = FOREVER, 1 << own, TUNNEL
        self.node[Node.REACHED] = self.node[Node.PRESENT] = (1 << len(members)) - 1 & ~(1 << own)
        self.node[Node.TOKEN] = int.from_bytes(TOKEN, "little")
        for seat, address in enumerate(members):
            self.node[SEAT_FIRST + seat], self.node[SEAT_LAST + seat] = struct.unpack("=QQ", mapped(address))
            self.node[SEAT_NAME + seat], self.node[SEAT_TOKEN + seat] = self.node[SEAT_LAST + seat], self.node[Node.TOKEN]
            self.maps["afloat_peers"][mapped(address)] = b"\x01"

    def guard(self, address: str, slot: int = 0) -> None:
        self.maps["afloat_slots"][mapped(address)] = struct.pack("=I", slot)
        self.set(slot, link=LINK)

    def set(self, slot: int = 0, **words: int) -> None:
        """Stores words by their names, as in `set(open=FOREVER)`."""
        for name, value in words.items():
            self.words[Word[name.upper()] * SLOTS + slot] = value

    def view(self, ready: int, present: int, holder: int, slot: int = 0) -> None:
        self.set(slot, view=1 << 48 | holder << 32 | ready)
        self.node[Node.PRESENT] = present

    def share(self, address: str, port: int) -> None:
        self.maps["afloat_shared"][mapped(address) + port.to_bytes(4)] = b"\x01"

    def input(self, frame: bytes, device: int = LINK) -> Result:
        return self.run("afloat_gate_sin", frame, device)

    def output(self, frame: bytes, device: int = LINK) -> Result:
        return self.run("afloat_gate_sou", frame, device)

    def receive(self, frame: bytes, sender: str, tunnel_id: int = TUNNEL_ID) -> Result:
        return self.run("from_sender", frame, LINK, RECORD.pack(0, 0, 0, b"", ":" in sender, tunnel_id, packed(sender)))

    def run(self, name: str, frame: bytes, device: int = LINK, record: bytes = bytes(RECORD.size)) -> Result:
        program = libbpf.bpf_program__fd(ctypes.c_void_p(libbpf.bpf_object__find_program_by_name(self.pointer, name.encode())))
        self.maps["recorder.bss"][bytes(4)] = record
        data, context = ctypes.create_string_buffer(frame, 4096), ctypes.create_string_buffer(struct.pack("=40xI", device), 44)
        # struct bpf_test_run_opts, up to `repeat`.
        layout, at = struct.Struct("NPPIIPPIIii"), ctypes.addressof(data)
        fields = layout.pack(layout.size, at, at, len(frame), len(data), ctypes.addressof(context), 0, len(context), 0, 0, 1)
        options = ctypes.create_string_buffer(fields, layout.size)
        checked(libbpf.bpf_prog_test_run_opts(program, options))
        _, _, _, _, size, *_, verdict, _ = layout.unpack(options.raw)
        device, flags, family, address, *_ = RECORD.unpack(self.maps["recorder.bss"][bytes(4)])
        target = socket.inet_ntop(family, address[:4] if family == socket.AF_INET else address) if family else None
        return Result(verdict, data.raw[:size], device, bool(flags), target)


@contextlib.contextmanager
def loaded() -> Iterator[Programs]:
    """Meanwhile this thread is in a new namespace with `lo` and `eth0`, so the programs find the sockets that it opens."""
    with contextlib.ExitStack() as stack:
        path = compile_object(Path(__file__).with_name("recorder.bpf.c"), Path(stack.enter_context(tempfile.TemporaryDirectory())))
        home = stack.enter_context(Path("/proc/thread-self/ns/net").open())
        checked(libc.unshare(CLONE_NEWNET))
        stack.callback(lambda: checked(libc.setns(home.fileno(), CLONE_NEWNET)))
        ip("link set lo up", f"link add eth0 index {LINK} address {OWN_MAC.hex(':')} up type veth peer name wire", "link set wire up")
        pointer = ctypes.c_void_p(libbpf.bpf_object__open_file(bytes(path), None))
        stack.callback(libbpf.bpf_object__close, pointer)
        checked(libbpf.bpf_object__load(pointer))
        yield Programs(pointer)
