# Symfony's RedisStore on phpredis, with default settings.
# Debian: php-cli php-symfony-lock php-redis php-predis php-pgsql
name: symfony-lock
server: redis
command: php programs/symfony.php redis
version: dpkg-query -W -f '${source:Upstream-Version}' php-symfony-lock | cut -d+ -f1
calls: [held, renew]
unpromised: [answers]
variants:
  initial_ttl: {command: php programs/symfony.php redis-initial-ttl}  # the lease is the store's initialTtl
  timeout: {command: php programs/symfony.php redis-timeout}  # a read timeout of 2 s
  predis: {command: php programs/symfony.php predis-timeout}  # Predis with the same timeout
  pdo: {server: postgresql, command: php programs/symfony.php pdo}
