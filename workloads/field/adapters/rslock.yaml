# Redlock in Rust. It is built from a copy, because Cargo writes beside its manifest.
server: redis-independent
sources: [programs/rslock]
build: cp -r programs/rslock/. "$BUILD" && cd "$BUILD" && cargo build --target-dir target
command: exec "$BUILD/target/debug/rslock-client"
version: grep ^rslock programs/rslock/Cargo.toml
calls: [renew]
promises: {survives: [restart, minority]}
unpromised: [answers]
