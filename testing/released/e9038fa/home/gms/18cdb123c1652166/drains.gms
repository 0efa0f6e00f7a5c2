member sole
host
