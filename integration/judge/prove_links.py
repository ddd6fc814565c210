#!/usr/bin/python3
"""The link faults on a bond and on a VLAN, under QEMU. It takes the judge's options, such as --cells bond/port-switch."""

import sys

from judge import run

if __name__ == "__main__":
    sys.exit(run.main(["--cells", "bond vlan", *sys.argv[1:]]))
