# Curator's InterProcessMutex with a ConnectionStateListener, as its documentation advises.
# Debian: default-jdk-headless libcurator-recipes-java
name: curator
server: zookeeper
sources: [programs/Curator.java]
build: |
  for jar in curator-client curator-framework curator-recipes zookeeper zookeeper-jute guava slf4j-api slf4j-nop; do
    ln -sf /usr/share/java/$jar.jar "$BUILD"
  done
  javac -cp "$BUILD/*" -d "$BUILD" programs/Curator.java
command: java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp "$BUILD:$BUILD/*" Curator
version: dpkg-query -W -f '${source:Upstream-Version}' libcurator-recipes-java | cut -d+ -f1
calls: [held]
promises: {lease: session, survives: [restart, failover, minority]}
unpromised: [answers]
variants:
  no_listener:
    command: java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp "$BUILD:$BUILD/*" Curator no-listener
