// Fuzzes the clients of clouds and DNS providers through whole jobs: no response traps them, keeps them paging, or garbles a log.
// The first byte chooses the provider, and the second the job. OfflineCurl.swift serves the rest as responses.

internal import Cloud
internal import CloudClient
internal import Control
internal import DNSClient
internal import Primitives
internal import WebAPI

private let nowhere = "http://provider.invalid"
private let keys = try! AWSCredentials(file: Array("aws_access_key_id=i\naws_secret_access_key=SECRET".utf8), path: "")

private func check(_ message: String, wait: TimeSpan? = nil) {
  precondition(message.utf8.allSatisfy { (32..<127).contains($0) })
  precondition((.zero ... .seconds(3_600)).contains(wait ?? .zero))
}

private func fuzzCloud(_ provider: CloudConfiguration.Provider, _ reach: VIPReach, job: Int) {
  var vip = VIPConfiguration(
    name: "web", addresses: [AddressPrefix("203.0.113.20/32")!], interface: "eth0", prefer: nil, failback: .never,
    announce: .zero)
  vip.reach = reach
  var cloud = CloudConfiguration(provider: provider)
  cloud.endpoint = nowhere
  let member = MemberConfiguration(name: NodeName("n1")!, addresses: [IPAddress("192.0.2.11")!], role: .voter)
  var job = CloudJob(
    [.read, .take, .inspect, .poll(["5"])][job], vips: [vip], cloud: cloud, node: member.name, members: [member],
    deadline: Instant(nanoseconds: 0))
  (job.token, job.key) = ("SECRET", keys)
  let client = try! WebClient()
  let report = ProviderCall.perform(job) { request, _ in
    Result { () throws(WebError) in try client.send(request, until: .distantFuture) }
  }
  for error in report.errors.values { check(error.message, wait: error.retryAfter) }
  for stranger in report.placements.values.flatMap(\.strangers) { check(stranger) }
  precondition((try? MessageCoding.decode(CloudReport.self, from: MessageCoding.encode(report))) != nil)
}

private func fuzzDNS(_ kind: DNSProvider.Kind, job: Int) {
  var provider = DNSProvider(kind)
  (provider.endpoint, provider.metadata) = (nowhere, nowhere)
  var access = try! ProviderAccess(provider, section: "")
  (access.token, access.keys) = ("SECRET", keys)
  let www = WantedName("www.example.com", ttlSeconds: 60, target: .addresses([IPAddress("192.0.2.1")!]))
  let shop = WantedName("shop.example.com", ttlSeconds: 60, target: .host("example.net"))
  let record = ChallengeRecord(name: www.name, zone: "example.com", value: "v")
  let works: [ProviderJob.Work] = [
    .round(ZoneRound(zone: record.zone, names: [www])), .round(ZoneRound(zone: record.zone, names: [www, shop])),
    .text(record, isAdded: true), .text(record, isAdded: false),
  ]
  var report = ZoneReport()
  do { try ProviderJob(access: access, work: works[job]).perform(&report) } catch {
    report.error = (error as! ProviderError)
  }
  if let error = report.error { check(error.description, wait: error.retryAfter) }
  precondition(Set(report.matching).isDisjoint(with: report.written))
  precondition((try? XMLElement(Array(RecordChange([www], found: report.known ?? []).xml.utf8))) != nil)
}

private func fuzzCredentials(file: [UInt8]) {
  let role = try? AWSCredentials.ofInstanceRole(WebClient(), metadata: nowhere, until: .distantFuture)
  for case let key? in [role, try? AWSCredentials(file: file, path: "")] { check(key.keyID + key.secrets.joined()) }
  check((try? SecretFile.token(in: file, path: "")) ?? "")
}

@_cdecl("fuzz_providers")
public func fuzzProviders(_ data: UnsafePointer<UInt8>, _ size: Int) -> CInt {
  guard size >= 2 else { return 0 }
  offlineResponses = UnsafeBufferPointer(start: data, count: size).dropFirst(2)
  let job = Int(data[1] % 4)
  switch data[0] % 8 {
  case 0: fuzzCloud(.aws, .publicIP, job: job)
  case 1: fuzzCloud(.aws, .privateIP, job: job)
  case 2: fuzzCloud(.aws, .routeTables(["rtb-1"]), job: job)
  case 3: fuzzCloud(.hetzner, .publicIP, job: job)
  case 4: fuzzCloud(.digitalocean, .publicIP, job: job)
  case 5: fuzzDNS(.route53, job: job)
  case 6: fuzzDNS(.cloudflare, job: job)
  default: fuzzCredentials(file: Array(UnsafeBufferPointer(start: data + 2, count: size - 2)))
  }
  return 0
}
