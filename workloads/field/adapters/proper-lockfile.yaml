# Debian: node-proper-lockfile
server: files
command: node programs/lockfile.js
env: {NODE_PATH: /usr/share/nodejs}
version: node -p "require('proper-lockfile/package.json').version"
calls: [lost]
promises: {lease: renewed}
