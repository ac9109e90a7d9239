// swift-tools-version:5.9
// xcframework.sh adds the generated source and the XCFramework. On Linux, ../build.sh adds the source and a library.
import PackageDescription

#if os(Linux)
let library = Target.systemLibrary(name: "holdfastFFI")
#else
let library = Target.binaryTarget(name: "holdfastFFI", path: "holdfastFFI.xcframework")
#endif

let package = Package(
    name: "Holdfast",
    platforms: [.iOS(.v15)],
    products: [.library(name: "Holdfast", targets: ["Holdfast"])],
    targets: [
        library,
        .target(
            name: "Holdfast",
            dependencies: ["holdfastFFI"],
            linkerSettings: [
                .linkedLibrary("holdfast_ffi", .when(platforms: [.linux])),
                // The library reads the system's root certificates.
                .linkedFramework("Security", .when(platforms: [.iOS, .macOS])),
                .linkedFramework("CoreFoundation", .when(platforms: [.iOS, .macOS])),
            ]
        ),
    ]
)
