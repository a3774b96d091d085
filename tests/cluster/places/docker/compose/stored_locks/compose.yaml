# The whole project is mounted, as in many development files, and the data directory lies inside it.
services:
  lock:
    image: localhost/fencepost-python
    command: [python3, -u, /app/server.py]
    expose: ["8080"]
    environment: {STORE: "${STORE}", DATA: "${DATA}"}
    volumes: [".:/app:${APP:-rw}", "./data:/data", /logs]
