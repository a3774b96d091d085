# Symfony's RedisStore with the lease as its initialTtl.
# Debian: php-cli php-symfony-lock php-redis php-predis php-pgsql
name: symfony-lock
server: redis
command: php programs/symfony.php redis-initial-ttl
version: dpkg-query -W -f '${source:Upstream-Version}' php-symfony-lock | cut -d+ -f1
calls: [held, renew]
unpromised: [answers]
