"""Galera and Redis behind pools with `balance: one`."""
