// The API's models for the adoption of keepalived's addresses.

/// The phases form a ring: an adoption leads from `watching` to `adopted`, and its undoing on to `watching`.
package enum AdoptionPhase: String, CaseIterable, Codable, Sendable {
  case watching, pinning
  case stoppingBackups = "stopping_backups"
  case stoppingHolders = "stopping_holders"
  case adopted, returning, fencing
  case startingHolders = "starting_holders"
  case startingBackups = "starting_backups"

  /// Only an operator ends these phases.
  package var isRest: Bool { self == .watching || self == .adopted }
  package var leadsToAfloat: Bool { [.pinning, .stoppingBackups, .stoppingHolders, .adopted].contains(self) }

  package var words: String {
    switch self {
    case .watching: "keepalived has the VIPs, and Afloat only watches"
    case .pinning: "Afloat is taking over each VIP on the node that holds it"
    case .stoppingBackups: "stopping keepalived on the backup nodes"
    case .stoppingHolders: "stopping keepalived on the nodes that hold the VIPs"
    case .adopted: "Afloat has the VIPs, and keepalived is stopped"
    case .returning: "moving the VIPs to the nodes where keepalived will hold them"
    case .fencing: "blocking each VIP on the nodes that do not hold it, before keepalived starts"
    case .startingHolders: "starting keepalived on the nodes that hold the VIPs"
    case .startingBackups: "starting keepalived on the backup nodes"
    }
  }
}

/// GET /v1/adoption, and the answer to POST.
package struct APIAdoption: Codable, Equatable, Sendable {
  package struct VIP: Codable, Equatable, Sendable {
    package var name: String
    /// The nodes on which keepalived has it.
    package var keepalived: [String]
    /// Its holder under Afloat; before the adoption, a forecast.
    @OrNull package var afloat: String?

    package init(name: String, keepalived: [String], afloat: String?) {
      self.name = name
      self.keepalived = keepalived
      self.afloat = afloat
    }
  }

  package struct Node: Codable, Equatable, Sendable {
    package enum Daemon: String, Codable, Sendable { case running, stopped, unknown }
    package var name: String
    package var keepalived: Daemon
    package var notes: [String]

    package init(name: String, keepalived: Daemon, notes: [String]) {
      self.name = name
      self.keepalived = keepalived
      self.notes = notes
    }
  }

  package var phase: AdoptionPhase
  package var vips: [VIP] = []
  package var nodes: [Node] = []
  /// The unfinished work of this phase, a line for each node.
  package var waiting: [String] = []
  /// The failures of the last undoing.
  package var failures: [String] = []
  /// In the answer to a check: the reasons for which the request would be refused.
  package var obstacles: [String] = []

  package init(phase: AdoptionPhase) { self.phase = phase }
}

/// POST /v1/adoption.
package struct APIAdoptionRequest: Codable, Equatable, Sendable, OperatorOrder {
  package var undo: Bool?
  /// With `undo`: keepalived gets all VIPs on this node.
  package var to: String?
  package var check: Bool?
  package var force: Bool?
  package var by: String?

  package init(undo: Bool? = nil, to: String? = nil, check: Bool? = nil, force: Bool? = nil, by: String? = nil) {
    self.undo = undo
    self.to = to
    self.check = check
    self.force = force
    self.by = by
  }
}

extension Endpoints {
  package static let adoption = APIEndpoint<NoBody, APIAdoption>(get: "/v1/adoption")
  package static let adopt = APIEndpoint<APIAdoptionRequest, APIAdoption>(post: "/v1/adoption", .root)
}
