// This module has no interface. It only has to be linked.
