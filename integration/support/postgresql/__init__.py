"""PostgreSQL on lab machines: the systems under test, faults, clients and their judge."""
