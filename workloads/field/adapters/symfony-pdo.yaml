# Symfony's PdoStore.
# Debian: php-cli php-symfony-lock php-redis php-predis php-pgsql
name: symfony-lock
server: postgresql
command: php programs/symfony.php pdo
version: dpkg-query -W -f '${source:Upstream-Version}' php-symfony-lock | cut -d+ -f1
calls: [held, renew]
unpromised: [answers]
