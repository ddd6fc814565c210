// The start-up list: the only place that names the features. They prepare in this order, and stop in the reverse one.

internal import AdoptionFeature
internal import AgentKit
internal import AlertsFeature
internal import ApplyFeature
internal import BGPFeature
internal import BlocksFeature
internal import CertificatesFeature
internal import CloudFeature
internal import DirectFeature
internal import HAProxyFeature
internal import ServicesFeature
internal import SitesFeature
internal import SteeringFeature
internal import ZoneFeature

let features: [any Feature.Type] = [
  CloudFeature.self,
  BGPFeature.self,
  SteeringFeature.self,
  DirectFeature.self,
  CertificatesFeature.self,
  ServicesFeature.self,
  SitesFeature.self,
  AlertsFeature.self,
  ApplyFeature.self,
  ZoneFeature.self,
  HAProxyFeature.self,
  BlocksFeature.self,
  AdoptionFeature.self,
]
