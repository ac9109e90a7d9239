// ./async-example https://HOST:PORT ca.pem < recovery-code
import Foundation

@main
struct AsyncExample {
    static func main() async throws {
        let endpoints = CommandLine.arguments[1].components(separatedBy: ",")
        let caPem = try String(contentsOfFile: CommandLine.arguments[2], encoding: .utf8)
        let cluster = try Cluster(settings: Settings(endpoints: endpoints, caPem: caPem), deadlines: nil)
        let options = RecoverOptions(deviceName: "Swift", keep: KeptDevices(all: true))
        let wallet = try await cluster.recovery(code: readLine()!)
            .run(storage: .memory(), protection: .fileMode(), options: options)

        try await redeemTicket(in: wallet.keyValue())
    }

    /// Key-value calls go to the cluster, so only one caller can delete a version.
    static func redeemTicket(in store: KeyValue) async throws {
        let issued = try await store.put(name: "tickets/1", value: Data("issued".utf8))
        let paid = try await store.putIf(name: "tickets/1", value: Data("paid".utf8), expected: issued)
        for entry in try await store.list(prefix: "tickets/", after: nil, limit: 10).entries {
            print(entry.name, String(decoding: entry.value, as: UTF8.self))
        }
        do {
            try await store.deleteIf(name: "tickets/1", expected: issued)
        } catch SdkError.Refused(let code, _) {
            print(code)
        }
        try await store.deleteIf(name: "tickets/1", expected: paid)
        let (entry, wasPresent) = try await (store.get(name: "tickets/1"), store.delete(name: "tickets/1"))
        precondition(entry == nil && !wasPresent)
    }
}
