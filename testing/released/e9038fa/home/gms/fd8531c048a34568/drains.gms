member a
host
