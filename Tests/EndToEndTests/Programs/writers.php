<?php
// Sets the keys on standard input, and prints each one once it's acknowledged: writers.php predis|phpredis
// PORTS has the ports of all nodes, separated by commas.
error_reporting(E_ERROR);
$nodes = array_map(fn($port) => "127.0.0.1:$port", explode(',', getenv('PORTS')));

function connect(string $library, array $nodes)
{
    if ($library === 'phpredis') {
        return new RedisCluster(null, $nodes, 1, 5);
    }
    require_once 'Predis/Autoloader.php';
    Predis\Autoloader::register();
    $sentinels = array_map(fn($node) => "tcp://$node", $nodes);
    return new Predis\Client($sentinels, ['replication' => 'sentinel', 'service' => 'mymaster']);
}

$client = null;
while ($key = trim(fgets(STDIN))) {
    while (true) {
        try {
            $client ??= connect($argv[1], $nodes);
            if ($client->set($key, 1)) {
                break;
            }
        } catch (Exception) {
            // As the next request of a PHP application would, start with a new client.
            $client = null;
        }
        usleep(20000);
    }
    echo "$key\n";
}
