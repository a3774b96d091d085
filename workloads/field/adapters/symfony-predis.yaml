# Symfony's RedisStore on Predis, with a read timeout of 2 s.
# Debian: php-cli php-symfony-lock php-redis php-predis php-pgsql
name: symfony-lock
server: redis
command: php programs/symfony.php predis-timeout
version: dpkg-query -W -f '${source:Upstream-Version}' php-symfony-lock | cut -d+ -f1
calls: [held, renew]
unpromised: [answers]
