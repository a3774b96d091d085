# Laravel's cache lock on its file store.
# Debian: php-cli php-redis php-illuminate-cache php-illuminate-redis php-illuminate-filesystem
name: laravel
server: files
command: php programs/laravel.php files
version: dpkg-query -W -f '${source:Upstream-Version}' php-illuminate-cache | cut -d+ -f1
