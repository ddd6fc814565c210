// The parts' interfaces use the types of Findings, which lie below this module only so that the pure checks can use them too.

@_exported public import Findings
