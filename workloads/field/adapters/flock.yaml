# Debian: util-linux
server: files
wrap: flock -w {wait_s} $LOCK_FOLDER/{key}
version: flock --version
