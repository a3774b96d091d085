# Laravel's cache lock on phpredis, with default settings.
# Debian: php-cli php-redis php-illuminate-cache php-illuminate-redis php-illuminate-filesystem
name: laravel
server: redis
command: php programs/laravel.php redis
version: dpkg-query -W -f '${source:Upstream-Version}' php-illuminate-cache | cut -d+ -f1
variants:
  files: {server: files, command: php programs/laravel.php files}
  timeout: {command: php programs/laravel.php redis-timeout}  # a read timeout of 2 s
